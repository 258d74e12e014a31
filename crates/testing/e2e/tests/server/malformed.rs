//! Invalid client input: extreme values in every field of every request, malformed gRPC, and malformed HTTP/2. None of
//! it may crash a member or affect another client, and refused requests must change nothing.

mod authority;
mod background;
mod cases;
mod fields;
mod frames;
mod headers;
mod http2;
mod member;
mod refusals;
mod schema;
mod wire;

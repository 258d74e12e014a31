//! Header compression (RFC 7541).

pub mod decoder;
pub mod encoder;
mod huffman;
mod table;

//! Tests of the generated messages and their descriptors.

mod descriptors;
mod wire;

//! Tests of the shared parser, help and warnings with the commands of etcdctl.

mod help;
mod misread;
mod parser;

//! `grpc.reflection.v1.ServerReflection` and the wire-compatible `v1alpha`. They serve the descriptors of the crate
//! `proto` to tools such as grpcurl. etcd has no such service.
//!
//! A response contains one file. Clients request its imports by name.

use super::answer::{encoded, status_of};
use super::gate::Guarded;
use super::streams::Responses;
use bytes::{Buf, Bytes};
use grpc::{Code, Status};
use prost::Message;
use prost::encoding::{WireType, decode_key, decode_varint};
use prost_types::{DescriptorProto, EnumDescriptorProto, FieldDescriptorProto, FileDescriptorProto};
use proto::reflection::server_reflection_request::MessageRequest as Query;
use proto::reflection::server_reflection_response::MessageResponse as Reply;
use proto::reflection::{
    ErrorResponse, ExtensionNumberResponse, FileDescriptorResponse, ListServiceResponse, ServerReflectionRequest,
    ServerReflectionResponse, ServiceResponse,
};
use std::collections::BTreeMap;
use std::sync::LazyLock;

/// Sends one response per request, in order.
pub(super) async fn reflect(
    mut inbound: Guarded<'_, ServerReflectionRequest>,
    outbound: Responses<'_>,
) -> Result<(), Status> {
    while let Some(request) = inbound.next().await? {
        let (_, request) = request.check().await.map_err(|error| status_of(&error))?;
        let Some(query) = &request.message_request else {
            return Err(Status::new(Code::InvalidArgument, "a reflection request asks for nothing"));
        };
        let response = ServerReflectionResponse {
            valid_host: request.host.clone(),
            message_response: Some(FILES.answer(query)),
            original_request: Some(request),
        };
        outbound.ready().await?;
        outbound.send(encoded(&response))?;
    }
    Ok(())
}

static FILES: LazyLock<Files> = LazyLock::new(|| Files::new(Bytes::from_static(proto::FILE_DESCRIPTOR_SET)));

/// An index of the file descriptors.
#[derive(Default)]
struct Files {
    /// The encoded descriptors. The maps below hold indexes into this list.
    encoded: Vec<Bytes>,
    by_name: BTreeMap<String, usize>,
    /// By fully qualified name.
    by_symbol: BTreeMap<String, usize>,
    /// By extended message, then by number.
    by_extension: BTreeMap<String, BTreeMap<i32, usize>>,
    services: Vec<String>,
}

impl Files {
    /// Indexes the `FileDescriptorSet` that is built into the binary. Panics if it is malformed.
    fn new(mut set: Bytes) -> Files {
        const FILE: (u32, WireType) = (1, WireType::LengthDelimited);
        let mut files = Files::default();
        while set.has_remaining() {
            assert_eq!(decode_key(&mut set).expect("a key"), FILE, "a set is made of files");
            let length = decode_varint(&mut set).expect("a length");
            files.add(set.split_to(length as usize));
        }
        files.services.sort();
        files
    }

    fn add(&mut self, encoded: Bytes) {
        let file = FileDescriptorProto::decode(encoded.clone()).expect("a file");
        let number = self.encoded.len();
        self.encoded.push(encoded);
        self.by_name.insert(file.name().to_owned(), number);
        let scope = file.package();
        for message in &file.message_type {
            self.add_message(scope, message, number);
        }
        self.add_enums(scope, &file.enum_type, number);
        self.add_extensions(scope, &file.extension, number);
        for service in &file.service {
            let name = qualified(scope, service.name());
            for method in &service.method {
                self.by_symbol.insert(qualified(&name, method.name()), number);
            }
            self.by_symbol.insert(name.clone(), number);
            self.services.push(name);
        }
    }

    fn add_message(&mut self, scope: &str, message: &DescriptorProto, number: usize) {
        let name = qualified(scope, message.name());
        let fields = message.field.iter().map(FieldDescriptorProto::name);
        for member in fields.chain(message.oneof_decl.iter().map(|oneof| oneof.name())) {
            self.by_symbol.insert(qualified(&name, member), number);
        }
        for nested in &message.nested_type {
            self.add_message(&name, nested, number);
        }
        self.add_enums(&name, &message.enum_type, number);
        self.add_extensions(&name, &message.extension, number);
        self.by_symbol.insert(name, number);
    }

    /// Enum values are in the same scope as their enum.
    fn add_enums(&mut self, scope: &str, enums: &[EnumDescriptorProto], number: usize) {
        for one in enums {
            self.by_symbol.insert(qualified(scope, one.name()), number);
            for value in &one.value {
                self.by_symbol.insert(qualified(scope, value.name()), number);
            }
        }
    }

    fn add_extensions(&mut self, scope: &str, extensions: &[FieldDescriptorProto], number: usize) {
        for extension in extensions {
            self.by_symbol.insert(qualified(scope, extension.name()), number);
            let extended = extension.extendee().trim_start_matches('.').to_owned();
            self.by_extension.entry(extended).or_default().insert(extension.number(), number);
        }
    }

    fn answer(&self, query: &Query) -> Reply {
        match query {
            Query::FileByFilename(name) => self.file(self.by_name.get(name), || format!("no file {name:?}")),
            Query::FileContainingSymbol(name) => {
                let symbol = name.strip_prefix('.').unwrap_or(name);
                self.file(self.by_symbol.get(symbol), || format!("no symbol {name:?}"))
            }
            Query::FileContainingExtension(extension) => {
                let (extended, number) = (&extension.containing_type, extension.extension_number);
                let found = self.by_extension.get(extended).and_then(|numbers| numbers.get(&number));
                self.file(found, || format!("no extension {number} of {extended:?}"))
            }
            Query::AllExtensionNumbersOfType(name) => match self.by_extension.get(name) {
                Some(numbers) => Reply::AllExtensionNumbersResponse(ExtensionNumberResponse {
                    base_type_name: name.clone(),
                    extension_number: numbers.keys().copied().collect(),
                }),
                // A known message without extensions gets an empty list. An unknown name is an error.
                None if self.by_symbol.contains_key(name) => {
                    Reply::AllExtensionNumbersResponse(ExtensionNumberResponse {
                        base_type_name: name.clone(),
                        extension_number: Vec::new(),
                    })
                }
                None => not_found(format!("no message {name:?}")),
            },
            Query::ListServices(_) => Reply::ListServicesResponse(ListServiceResponse {
                service: self.services.iter().map(|name| ServiceResponse { name: name.clone() }).collect(),
            }),
        }
    }

    fn file(&self, found: Option<&usize>, error_message: impl FnOnce() -> String) -> Reply {
        match found {
            Some(&number) => Reply::FileDescriptorResponse(FileDescriptorResponse {
                file_descriptor_proto: vec![self.encoded[number].clone()],
            }),
            None => not_found(error_message()),
        }
    }
}

fn not_found(error_message: String) -> Reply {
    Reply::ErrorResponse(ErrorResponse { error_code: Code::NotFound as i32, error_message })
}

fn qualified(scope: &str, name: &str) -> String {
    if scope.is_empty() { name.to_owned() } else { format!("{scope}.{name}") }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::methods::METHODS;
    use std::collections::BTreeSet;

    /// A tool that starts from a service and follows imports finds everything.
    #[test]
    fn every_method_is_discoverable() {
        let services: BTreeSet<&str> = METHODS.iter().map(|method| method.service).collect();
        assert_eq!(FILES.services.iter().map(String::as_str).collect::<BTreeSet<_>>(), services);
        let file_of = |answer| match answer {
            Reply::FileDescriptorResponse(files) => {
                FileDescriptorProto::decode(files.file_descriptor_proto[0].clone()).unwrap()
            }
            other => panic!("{other:?}"),
        };
        for method in METHODS {
            let by_service = file_of(FILES.answer(&Query::FileContainingSymbol(method.service.to_owned())));
            let name = format!("{}.{}", method.service, method.name);
            let by_method = file_of(FILES.answer(&Query::FileContainingSymbol(name)));
            assert_eq!(by_service, by_method);
            let mut wanted = vec![by_method];
            while let Some(file) = wanted.pop() {
                let imported = |name: &String| file_of(FILES.answer(&Query::FileByFilename(name.clone())));
                wanted.extend(file.dependency.iter().map(imported));
            }
        }
    }
}

//! Server reflection, with one request of each kind.

use bytes::Bytes;
use prost::Message;
use prost_types::FileDescriptorProto;
use proto::methods::path;
use proto::reflection::server_reflection_request::MessageRequest as Query;
use proto::reflection::server_reflection_response::MessageResponse as Answer;
use proto::reflection::{ErrorResponse, ExtensionRequest, ServerReflectionRequest, ServerReflectionResponse};

use crate::single::Single;
use testkit::http2::{Client, frame, messages};

/// Sends these requests on one stream and returns the responses.
async fn answers(client: &mut Client, path: &str, query: Vec<Query>) -> Vec<Answer> {
    let mut call = client.begin(path, &[]);
    let mut body = Vec::new();
    let requests: Vec<_> = query
        .into_iter()
        .map(|query| ServerReflectionRequest { host: "here".to_owned(), message_request: Some(query) })
        .collect();
    requests.iter().for_each(|request| body.extend(frame(&request.encode_to_vec())));
    call.send.send_data(Bytes::from(body), true).unwrap();
    let answer = call.answer().await;
    assert_eq!(answer.grpc(), ("0".to_owned(), String::new()));
    let responses = messages::<ServerReflectionResponse>(&answer.body);
    assert_eq!(responses.len(), requests.len());
    let answer = |(response, request): (ServerReflectionResponse, ServerReflectionRequest)| {
        assert_eq!((response.valid_host.as_str(), response.original_request), ("here", Some(request)));
        response.message_response.unwrap()
    };
    responses.into_iter().zip(requests).map(answer).collect()
}

fn file(answer: &Answer) -> FileDescriptorProto {
    let Answer::FileDescriptorResponse(files) = answer else { panic!("{answer:?}") };
    assert_eq!(files.file_descriptor_proto.len(), 1);
    FileDescriptorProto::decode(&files.file_descriptor_proto[0][..]).unwrap()
}

#[tokio::test]
async fn every_kind_of_request() {
    let member = Single::start().await;
    let mut client = member.grpc().await;
    let named = |name: &str| Query::FileByFilename(name.to_owned());
    let symbol = |name: &str| Query::FileContainingSymbol(name.to_owned());
    let extension = |name: &str, number| {
        let extension = ExtensionRequest { containing_type: name.to_owned(), extension_number: number };
        Query::FileContainingExtension(extension)
    };
    let numbers = |name: &str| Query::AllExtensionNumbersOfType(name.to_owned());
    for path in [path::REFLECTION, path::REFLECTION_V1ALPHA] {
        let query = vec![
            Query::ListServices(String::new()),
            named("kv.proto"),
            symbol("etcdserverpb.KV"),
            symbol("etcdserverpb.KV.RangeStream"),
            symbol("mvccpb.Event.EventType"),
            symbol("etcdserverpb.RangeRequest.key"),
            extension("google.protobuf.FieldOptions", 50001),
            numbers("google.protobuf.FieldOptions"),
            numbers("mvccpb.KeyValue"),
        ];
        let answers = answers(&mut client, path, query).await;
        let Answer::ListServicesResponse(listed) = &answers[0] else { panic!("{:?}", answers[0]) };
        let listed: Vec<&str> = listed.service.iter().map(|service| service.name.as_str()).collect();
        let services = [
            "etcdserverpb.Auth",
            "etcdserverpb.Cluster",
            "etcdserverpb.KV",
            "etcdserverpb.Lease",
            "etcdserverpb.Maintenance",
            "etcdserverpb.Watch",
            "grpc.health.v1.Health",
            "grpc.reflection.v1.ServerReflection",
            "grpc.reflection.v1alpha.ServerReflection",
            "quoratepb.Inspect",
            "quoratepb.Replicas",
            "v3electionpb.Election",
            "v3lockpb.Lock",
        ];
        assert_eq!(listed, services);
        assert_eq!(file(&answers[1]).package(), "mvccpb");
        let rpc = file(&answers[2]);
        assert!(rpc.service.iter().any(|service| service.name() == "KV" && service.method.len() == 6));
        assert_eq!(file(&answers[3]), rpc);
        assert_eq!(file(&answers[4]).name(), "kv.proto");
        assert_eq!(file(&answers[5]), rpc);
        assert_eq!(file(&answers[6]).package(), "versionpb");
        let Answer::AllExtensionNumbersResponse(numbers) = &answers[7] else { panic!("{:?}", answers[7]) };
        assert_eq!(numbers.extension_number, [50001]);
        let Answer::AllExtensionNumbersResponse(numbers) = &answers[8] else { panic!("{:?}", answers[8]) };
        assert_eq!((numbers.base_type_name.as_str(), numbers.extension_number.len()), ("mvccpb.KeyValue", 0));
    }
}

/// An unknown name gets an error response, and the stream stays open. An empty request ends it.
#[tokio::test]
async fn unknown_names() {
    let member = Single::start().await;
    let mut client = member.grpc().await;
    let nothing = ExtensionRequest { containing_type: "mvccpb.KeyValue".to_owned(), extension_number: 1 };
    let query = vec![
        Query::FileContainingSymbol("etcdserverpb.KV.Guess".to_owned()),
        Query::FileByFilename("guess.proto".to_owned()),
        Query::FileContainingExtension(nothing),
        Query::AllExtensionNumbersOfType("guess".to_owned()),
    ];
    let message = [
        "no symbol \"etcdserverpb.KV.Guess\"",
        "no file \"guess.proto\"",
        "no extension 1 of \"mvccpb.KeyValue\"",
        "no message \"guess\"",
    ];
    for (answer, message) in answers(&mut client, path::REFLECTION, query).await.into_iter().zip(message) {
        let error = ErrorResponse { error_code: 5, error_message: message.to_owned() };
        assert_eq!(answer, Answer::ErrorResponse(error));
    }
    let refused = client.call(path::REFLECTION, &[], frame(b"")).await.grpc();
    assert_eq!(refused, ("3".to_owned(), "a reflection request asks for nothing".to_owned()));
}

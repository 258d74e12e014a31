//! The OpenAPI document of the gateway, generated from the routes and the descriptors.

use crate::routes::{ROUTES, find};
use crate::schema::types;
use prost_reflect::{Kind, MessageDescriptor};
use proto::methods::Method;
use serde_json::{Map, Value, json};

const FAILURE: &str = "Status";

/// The document as JSON. `version` is the server's version.
pub fn document(version: &str) -> String {
    let mut schemas = Map::new();
    schemas.insert(FAILURE.to_owned(), failure());
    let mut paths = Map::new();
    let mut seen = Vec::new();
    for (route, rpc) in ROUTES {
        let method = find(route).expect("every route leads to a method");
        seen.push(rpc);
        let count = seen.iter().filter(|other| *other == &rpc).count();
        paths.insert((*route).to_owned(), json!({ "post": operation(method, count, &mut schemas) }));
    }
    let description = "Keys and values are in base64. 64-bit numbers are strings. Fields with default values are absent \
                       from responses.";
    let document = json!({
        "openapi": "3.0.3",
        "info": { "title": "etcd API over JSON", "version": version, "description": description },
        "paths": paths,
        "components": {
            "schemas": schemas,
            "securitySchemes": {
                "token": { "type": "apiKey", "in": "header", "name": "Authorization", "description": "from /v3/auth/authenticate" },
            },
        },
        "security": [{}, { "token": [] }],
    });
    document.to_string()
}

/// The OpenAPI operation for the `count`th path of this method.
fn operation(method: &Method, count: usize, schemas: &mut Map<String, Value>) -> Value {
    let (input, output) = types(method);
    let service = method.service.rsplit('.').next().unwrap_or(method.service);
    let number = if count > 1 { count.to_string() } else { String::new() };
    let response = message(&output, schemas);
    let (description, response) = match method.server_streaming {
        false => ("The response.", response),
        true => {
            let line = json!({ "type": "object", "properties": { "result": response, "error": reference(FAILURE) } });
            ("A stream of JSON objects, one on each line.", line)
        }
    };
    let requests = match method.client_streaming {
        false => "One JSON object.",
        true => "Any number of consecutive JSON objects.",
    };
    json!({
        "operationId": format!("{service}_{}{number}", method.name),
        "tags": [service],
        "requestBody": { "description": requests, "content": content(message(&input, schemas)) },
        "responses": {
            "200": { "description": description, "content": content(response) },
            "default": { "description": "The request failed.", "content": content(reference(FAILURE)) },
        },
    })
}

fn content(schema: Value) -> Value {
    json!({ "application/json": { "schema": schema } })
}

fn reference(name: &str) -> Value {
    json!({ "$ref": format!("#/components/schemas/{name}") })
}

fn failure() -> Value {
    json!({
        "type": "object",
        "properties": {
            "code": { "type": "integer", "format": "int32", "description": "a gRPC status code" },
            "message": { "type": "string" },
        },
    })
}

/// Returns a reference to a message's schema. Adds the schemas of the message and its fields if they are missing.
fn message(kind: &MessageDescriptor, schemas: &mut Map<String, Value>) -> Value {
    let name = kind.full_name();
    if !schemas.contains_key(name) {
        // Messages can contain themselves.
        schemas.insert(name.to_owned(), Value::Null);
        let fields = kind.fields().map(|field| {
            let schema = match field.kind() {
                Kind::Message(entry) if field.is_map() => {
                    json!({ "type": "object", "additionalProperties": value(&entry.map_entry_value_field().kind(), schemas) })
                }
                kind if field.is_list() => json!({ "type": "array", "items": value(&kind, schemas) }),
                kind => value(&kind, schemas),
            };
            (field.name().to_owned(), schema)
        });
        let fields: Map<String, Value> = fields.collect();
        schemas.insert(name.to_owned(), json!({ "type": "object", "properties": fields }));
    }
    reference(name)
}

fn value(kind: &Kind, schemas: &mut Map<String, Value>) -> Value {
    let (form, format) = match kind {
        Kind::Message(kind) => return message(kind, schemas),
        Kind::Enum(kind) => {
            let names: Vec<String> = kind.values().map(|value| value.name().to_owned()).collect();
            schemas.insert(kind.full_name().to_owned(), json!({ "type": "string", "enum": names }));
            return reference(kind.full_name());
        }
        Kind::Bool => return json!({ "type": "boolean" }),
        Kind::String => return json!({ "type": "string" }),
        Kind::Bytes => ("string", "byte"),
        Kind::Int64 | Kind::Sint64 | Kind::Sfixed64 => ("string", "int64"),
        Kind::Uint64 | Kind::Fixed64 => ("string", "uint64"),
        Kind::Int32 | Kind::Sint32 | Kind::Sfixed32 => ("integer", "int32"),
        Kind::Uint32 | Kind::Fixed32 => ("integer", "int64"),
        Kind::Float => ("number", "float"),
        Kind::Double => ("number", "double"),
    };
    json!({ "type": form, "format": format })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks that every reference resolves.
    fn check(part: &Value, schemas: &Map<String, Value>) {
        match part {
            Value::Object(fields) => {
                if let Some(Value::String(target)) = fields.get("$ref") {
                    let name = target.strip_prefix("#/components/schemas/").unwrap();
                    assert!(schemas.get(name).is_some_and(Value::is_object), "{target}");
                }
                fields.values().for_each(|part| check(part, schemas));
            }
            Value::Array(parts) => parts.iter().for_each(|part| check(part, schemas)),
            _ => {}
        }
    }

    #[test]
    fn the_document_is_complete() {
        let document: Value = serde_json::from_str(&document("3.7.4")).unwrap();
        check(&document, document["components"]["schemas"].as_object().unwrap());
        let paths = document["paths"].as_object().unwrap();
        assert_eq!(paths.len(), ROUTES.len());
        let mut ids: Vec<&str> = paths.values().map(|path| path["post"]["operationId"].as_str().unwrap()).collect();
        ids.sort_unstable();
        ids.dedup();
        assert_eq!(ids.len(), ROUTES.len(), "each operation has an id of its own");
        let schemas = &document["components"]["schemas"];
        let put = &schemas["etcdserverpb.PutRequest"]["properties"];
        assert_eq!(put["lease"], json!({ "type": "string", "format": "int64" }));
        assert_eq!(put["key"], json!({ "type": "string", "format": "byte" }));
    }
}

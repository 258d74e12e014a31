//! Decodes JSON into a protobuf message, as Go's protojson does.
//!
//! Fields use their protobuf name (`range_end`) or lowerCamelCase. Unknown fields and unknown enum names are ignored
//! with a warning, and `null` means absent. The deserializer of `prost-reflect` is not used for three reasons: its
//! errors do not name the field, it accepts duplicate fields, and it rejects base64 with line breaks.

use crate::failure::{Failure, INVALID_ARGUMENT};
use crate::objects::UTF_16;
use crate::warnings::WARNINGS_MAX;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use base64::{Engine, alphabet};
use prost_reflect::{DynamicMessage, EnumDescriptor, FieldDescriptor, Kind, MessageDescriptor, ReflectMessage, Value};
use serde::de::{DeserializeSeed, Deserializer, Error, IgnoredAny, MapAccess, SeqAccess, Visitor};
use std::cell::Cell;
use std::fmt;

/// The maximum number of values in a request, at any depth. It allows transactions of ten thousand operations. A small
/// value takes a hundred times more space in memory than in JSON.
const VALUES_MAX: usize = 100_000;

/// The longest part of an unknown field's name that a warning shows.
const NAME_CHARS_MAX: usize = 40;

/// A part of these that is ignored, as etcd does, would change other keys or under other conditions than were meant.
const CHANGES: [&str; 6] =
    ["Compare", "DeleteRangeRequest", "LeaseGrantRequest", "PutRequest", "RequestOp", "TxnRequest"];

/// The state of decoding one request.
struct Context<'a> {
    /// The number of further values that the request may contain.
    values_left: Cell<usize>,
    warnings_left: Cell<usize>,
    warn: &'a dyn Fn(String),
}

impl Context<'_> {
    fn warn(&self, text: impl FnOnce() -> String) {
        if let Some(left) = self.warnings_left.get().checked_sub(1) {
            self.warnings_left.set(left);
            (self.warn)(text());
        }
    }
}

/// Reads one JSON object. `warn` is called for the first parts that are ignored.
pub(crate) fn decode(kind: &MessageDescriptor, json: &[u8], warn: &dyn Fn(String)) -> Result<DynamicMessage, Failure> {
    if json.starts_with(b"{\0") {
        return Err(Failure::new(INVALID_ARGUMENT, UTF_16));
    }
    let mut reader = serde_json::Deserializer::from_slice(json);
    let context = Context { values_left: Cell::new(VALUES_MAX), warnings_left: Cell::new(WARNINGS_MAX), warn };
    let message = Message(kind, &context).deserialize(&mut reader).and_then(|message| reader.end().map(|()| message));
    message
        .map_err(|error| Failure::new(INVALID_ARGUMENT, format!("invalid {}: {}", kind.name(), without_value(&error))))
}

/// The text of an error. serde quotes a value of the wrong type, which may be a secret, so that part is removed.
fn without_value(error: &serde_json::Error) -> String {
    let text = error.to_string();
    match text.strip_prefix("invalid type: ").and_then(|rest| rest.rsplit_once(", expected ")) {
        Some((_, expected)) => format!("expected {expected}"),
        None => text,
    }
}

/// The field that a name probably means. Any other name may be a field of a later etcd.
fn misspelt(kind: &MessageDescriptor, name: &str) -> Option<FieldDescriptor> {
    let plain = |name: &str| name.chars().take(NAME_CHARS_MAX).filter(|it| !"_-".contains(*it)).collect::<String>();
    let distance = |field: &FieldDescriptor| {
        strsim::osa_distance(&plain(field.name()).to_ascii_lowercase(), &plain(name).to_ascii_lowercase())
    };
    kind.fields().filter(|field| distance(field) <= field.name().len().min(6) / 3).min_by_key(distance)
}

fn unknown_field(kind: &MessageDescriptor, name: &str) -> String {
    let advice = match misspelt(kind, name) {
        Some(field) => format!("write {}", field.name()),
        None => "/openapi.json lists its fields".to_owned(),
    };
    let name: String = name.chars().take(NAME_CHARS_MAX).flat_map(char::escape_default).collect();
    format!("{} has no field {name}; {advice}", kind.name())
}

/// The problem, if the operand of a compare does not belong to its target. etcd then compares with the default.
fn unused_operand(message: &DynamicMessage) -> Option<String> {
    /// The operands have the order of the targets.
    const FIRST_OPERAND: u32 = 4;
    let kind = message.descriptor();
    let operands = kind.oneofs().find(|oneof| oneof.full_name() == "etcdserverpb.Compare.target_union")?;
    let operand = operands.fields().find(|field| !message.get_field(field).is_default_for_field(field))?;
    let target = message.get_field_by_name("target")?.as_enum_number()?;
    let wanted = (operand.number() - FIRST_OPERAND).cast_signed();
    let wanted = kind.get_field_by_name("target")?.kind().as_enum()?.get_value(wanted).filter(|_| wanted != target)?;
    Some(format!("the field {} of a compare needs the target {}", operand.name(), wanted.name()))
}

/// The value is not quoted, because it may be a secret.
fn unknown_name(field: &FieldDescriptor, kind: &EnumDescriptor) -> String {
    let names: Vec<String> = kind.values().map(|value| value.name().to_owned()).collect();
    format!("the field {} has an unknown value; write one of {}", field.name(), names.join(", "))
}

struct Message<'a>(&'a MessageDescriptor, &'a Context<'a>);

impl<'de> DeserializeSeed<'de> for Message<'_> {
    type Value = DynamicMessage;

    fn deserialize<D: Deserializer<'de>>(self, json: D) -> Result<DynamicMessage, D::Error> {
        json.deserialize_map(self)
    }
}

impl<'de> Visitor<'de> for Message<'_> {
    type Value = DynamicMessage;

    fn expecting(&self, text: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(text, "the JSON object of a {}", self.0.name())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut json: A) -> Result<DynamicMessage, A::Error> {
        let mut message = DynamicMessage::new(self.0.clone());
        let mut seen = Vec::new();
        while let Some(name) = json.next_key::<String>()? {
            let field = self.0.get_field_by_json_name(&name).or_else(|| self.0.get_field_by_name(&name));
            let Some(field) = field else {
                if CHANGES.contains(&self.0.name()) && misspelt(self.0, &name).is_some() {
                    return Err(A::Error::custom(unknown_field(self.0, &name)));
                }
                self.1.warn(|| format!("a field is ignored: {}", unknown_field(self.0, &name)));
                json.next_value::<IgnoredAny>()?;
                continue;
            };
            if seen.contains(&field.number()) {
                return Err(A::Error::custom(format!("the field {name:?} appears twice")));
            }
            seen.push(field.number());
            let Some(value) = json.next_value_seed(Field(&field, self.1))? else { continue };
            let mut others = field.containing_oneof().into_iter().flat_map(|oneof| oneof.fields().collect::<Vec<_>>());
            if let Some(other) = others.find(|other| message.has_field(other)) {
                return Err(A::Error::custom(format!(
                    "the fields {:?} and {name:?} are mutually exclusive",
                    other.name()
                )));
            }
            message.set_field(&field, value);
        }
        unused_operand(&message).map_or(Ok(message), |text| Err(A::Error::custom(text)))
    }
}

/// The value of a field; none if it is `null` or an unknown name.
struct Field<'a>(&'a FieldDescriptor, &'a Context<'a>);

impl<'de> DeserializeSeed<'de> for Field<'_> {
    type Value = Option<Value>;

    fn deserialize<D: Deserializer<'de>>(self, json: D) -> Result<Option<Value>, D::Error> {
        json.deserialize_option(self)
    }
}

impl<'de> Visitor<'de> for Field<'_> {
    type Value = Option<Value>;

    fn expecting(&self, text: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(text, "the field {:?}", self.0.name())
    }

    fn visit_unit<E: Error>(self) -> Result<Option<Value>, E> {
        Ok(None)
    }

    fn visit_none<E: Error>(self) -> Result<Option<Value>, E> {
        Ok(None)
    }

    fn visit_some<D: Deserializer<'de>>(self, json: D) -> Result<Option<Value>, D::Error> {
        match self.0.is_list() {
            true => json.deserialize_any(List(self.0, self.1)).map(Some),
            false => Single(self.0, self.1).deserialize(json),
        }
    }
}

struct List<'a>(&'a FieldDescriptor, &'a Context<'a>);

impl<'de> Visitor<'de> for List<'_> {
    type Value = Value;

    fn expecting(&self, text: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(text, "an array for the field {:?}", self.0.name())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut json: A) -> Result<Value, A::Error> {
        let mut values = Vec::new();
        while let Some(value) = json.next_element_seed(Single(self.0, self.1))? {
            values.extend(value);
        }
        Ok(Value::List(values))
    }
}

/// One value of a field's type.
struct Single<'a>(&'a FieldDescriptor, &'a Context<'a>);

impl<'de> DeserializeSeed<'de> for Single<'_> {
    type Value = Option<Value>;

    fn deserialize<D: Deserializer<'de>>(self, json: D) -> Result<Option<Value>, D::Error> {
        let Some(remaining) = self.1.values_left.get().checked_sub(1) else {
            return Err(D::Error::custom(format!("there are more than {VALUES_MAX} values")));
        };
        self.1.values_left.set(remaining);
        match self.0.kind() {
            Kind::Message(kind) => {
                Message(&kind, self.1).deserialize(json).map(|message| Some(Value::Message(message)))
            }
            _ => json.deserialize_any(self),
        }
    }
}

impl Single<'_> {
    fn or_type_error<E: Error>(self, value: Option<Value>) -> Result<Option<Value>, E> {
        if let (Some(Value::EnumNumber(number)), Kind::Enum(kind)) = (&value, self.0.kind())
            && kind.get_value(*number).is_none()
        {
            self.1.warn(|| format!("the number {number} has no meaning in the field {}", self.0.name()));
        }
        value.map(Some).ok_or_else(|| self.type_error())
    }

    fn type_error<E: Error>(&self) -> E {
        E::custom(format!("the field {:?} must be {}", self.0.name(), expected_type(&self.0.kind())))
    }
}

impl Visitor<'_> for Single<'_> {
    type Value = Option<Value>;

    fn expecting(&self, text: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(text, "{} for the field {:?}", expected_type(&self.0.kind()), self.0.name())
    }

    fn visit_bool<E: Error>(self, value: bool) -> Result<Option<Value>, E> {
        let value = matches!(self.0.kind(), Kind::Bool).then_some(Value::Bool(value));
        self.or_type_error(value)
    }

    fn visit_i64<E: Error>(self, value: i64) -> Result<Option<Value>, E> {
        let value = number(&self.0.kind(), value.into());
        self.or_type_error(value)
    }

    fn visit_u64<E: Error>(self, value: u64) -> Result<Option<Value>, E> {
        let value = number(&self.0.kind(), value.into());
        self.or_type_error(value)
    }

    fn visit_f64<E: Error>(self, value: f64) -> Result<Option<Value>, E> {
        let value = float_to_integer(value).and_then(|value| number(&self.0.kind(), value));
        self.or_type_error(value)
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Option<Value>, E> {
        let value = match self.0.kind() {
            Kind::String => Some(Value::String(text.to_owned())),
            Kind::Bytes => bytes(text).map(|bytes| Value::Bytes(bytes.into())),
            // As in Go, an unknown name leaves the field unchanged.
            Kind::Enum(kind) => {
                let value = kind.get_value_by_name(text);
                if value.is_none() {
                    let is_default = text.eq_ignore_ascii_case(kind.default_value().name());
                    if CHANGES.contains(&self.0.parent_message().name()) && !is_default {
                        return Err(E::custom(unknown_name(self.0, &kind)));
                    }
                    self.1.warn(|| format!("a value is ignored: {}", unknown_name(self.0, &kind)));
                }
                return Ok(value.map(|value| Value::EnumNumber(value.number())));
            }
            kind => quoted(text).and_then(|value| number(&kind, value)),
        };
        self.or_type_error(value)
    }
}

/// Describes the expected JSON type, for error messages.
fn expected_type(kind: &Kind) -> &'static str {
    match kind {
        Kind::Bool => "true or false",
        Kind::String => "a string",
        Kind::Bytes => "a string in base64",
        Kind::Enum(_) => "the name or the number of a value",
        Kind::Message(_) => "an object",
        Kind::Uint32 | Kind::Uint64 | Kind::Fixed32 | Kind::Fixed64 => "a non-negative whole number",
        _ => "a whole number",
    }
}

/// An integer in the field's type, if it fits. Requests have no other numbers.
fn number(kind: &Kind, value: i128) -> Option<Value> {
    Some(match kind {
        Kind::Int32 | Kind::Sint32 | Kind::Sfixed32 => Value::I32(value.try_into().ok()?),
        Kind::Int64 | Kind::Sint64 | Kind::Sfixed64 => Value::I64(value.try_into().ok()?),
        Kind::Uint32 | Kind::Fixed32 => Value::U32(value.try_into().ok()?),
        Kind::Uint64 | Kind::Fixed64 => Value::U64(value.try_into().ok()?),
        Kind::Enum(_) => Value::EnumNumber(value.try_into().ok()?),
        _ => return None,
    })
}

/// Parses a quoted number. The syntax is the same as for an unquoted one.
fn quoted(text: &str) -> Option<i128> {
    let is_bare = !text.contains(|letter: char| letter.is_whitespace());
    let number: serde_json::Number = serde_json::from_str(text).ok()?;
    if !is_bare {
        return None;
    }
    let whole_number = number.as_i64().map(i128::from).or_else(|| number.as_u64().map(i128::from));
    whole_number.or_else(|| float_to_integer(number.as_f64()?))
}

/// Accepts floats such as 1e3 and 2.0 as integers. `i64::MIN` is rejected, because slightly smaller numbers round to
/// it.
fn float_to_integer(value: f64) -> Option<i128> {
    (value.fract() == 0.0 && value > i64::MIN as f64).then_some(value as i128)
}

/// Decodes standard or URL-safe base64. As in Go, padding is required if the length is a multiple of four, and
/// forbidden otherwise. Line breaks count towards the length, but are otherwise ignored.
fn bytes(text: &str) -> Option<Vec<u8>> {
    let alphabet = if text.contains(['-', '_']) { &alphabet::URL_SAFE } else { &alphabet::STANDARD };
    let padding = match text.len() % 4 {
        0 => DecodePaddingMode::RequireCanonical,
        _ => DecodePaddingMode::RequireNone,
    };
    let config = GeneralPurposeConfig::new().with_decode_allow_trailing_bits(true).with_decode_padding_mode(padding);
    let engine = GeneralPurpose::new(alphabet, config);
    match text.contains(['\r', '\n']) {
        true => engine.decode(text.replace(['\r', '\n'], "")).ok(),
        false => engine.decode(text).ok(),
    }
}

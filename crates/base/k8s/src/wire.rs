//! Protobuf to the JSON that Go's types give. `None` means that the input is damaged or exceeds a limit.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use jiff::Timestamp;
use prost::encoding::{WireType, decode_key, decode_varint};
use serde_json::{Map, Value};

use crate::schema::{self, Field, Shape, Type, WHOLE};

/// How deep messages may nest. serde_json has a similar limit of its own.
const DEPTH_MAX: usize = 100;
/// How many values an object may have. Two bytes of input can take several hundred in memory.
const VALUES_MAX: usize = 200_000;

/// All stored kinds begin with this field.
const METADATA: Field = Field {
    number: 1,
    name: "metadata",
    shape: Shape::Single,
    element: Type::Message(("meta.k8s.io/v1", "ObjectMeta")),
    omits_zero: false,
    is_nullable: false,
};

/// Decodes a `runtime.Unknown`, which holds the type of an object and its bytes.
pub fn object(envelope: &[u8]) -> Option<Value> {
    let [type_meta, raw, encoding] = first_fields(envelope)?;
    let [version, kind] = first_fields(type_meta?.bytes()?)?.map(|text| str::from_utf8(text?.bytes()?).ok());
    let (version, kind, raw) = (version?, kind?, raw?.bytes()?);
    if !bytes_or_empty(encoding)?.is_empty() {
        return None;
    }
    let with = |fields: &[Field]| {
        let mut decoder = Decoder { values_left: VALUES_MAX };
        decoder.message(fields, raw, 0).filter(|_| decoder.values_left > 0)
    };
    let mut object = match schema::message((version, kind)) {
        Some(fields) => with(fields)?,
        None => with(&[METADATA]).or_else(|| with(&[]))?,
    };
    object.insert("apiVersion".to_owned(), version.into());
    object.insert("kind".to_owned(), kind.into());
    Some(object.into())
}

/// Parses JSON within the same limits.
pub fn json(text: &[u8]) -> Option<Value> {
    Decoder { values_left: VALUES_MAX }.json(text)
}

/// The value of a field on the wire.
#[derive(Clone, Copy)]
enum Raw<'a> {
    Varint(u64),
    Fixed(u64),
    Bytes(&'a [u8]),
}

impl<'a> Raw<'a> {
    fn bytes(self) -> Option<&'a [u8]> {
        if let Raw::Bytes(bytes) = self { Some(bytes) } else { None }
    }
}

fn bytes_or_empty(field: Option<Raw<'_>>) -> Option<&[u8]> {
    field.map_or(Some(&[]), Raw::bytes)
}

fn int_or_zero(field: Option<Raw>) -> Option<i64> {
    if let Raw::Varint(number) = field.unwrap_or(Raw::Varint(0)) { Some(number.cast_signed()) } else { None }
}

fn next_field<'a>(input: &mut &'a [u8]) -> Option<(u32, Raw<'a>)> {
    let (number, wire_type) = decode_key(input).ok()?;
    let raw = match wire_type {
        WireType::Varint => Raw::Varint(decode_varint(input).ok()?),
        WireType::SixtyFourBit => Raw::Fixed(u64::from_le_bytes(input.split_off(..8)?.try_into().ok()?)),
        WireType::ThirtyTwoBit => Raw::Fixed(u32::from_le_bytes(input.split_off(..4)?.try_into().ok()?).into()),
        WireType::LengthDelimited => {
            let length = usize::try_from(decode_varint(input).ok()?).ok()?;
            Raw::Bytes(input.split_off(..length)?)
        }
        WireType::StartGroup | WireType::EndGroup => return None,
    };
    Some((number, raw))
}

/// The fields with the numbers 1 to N.
fn first_fields<const N: usize>(mut input: &[u8]) -> Option<[Option<Raw<'_>>; N]> {
    let mut fields = [None; N];
    while !input.is_empty() {
        let (number, raw) = next_field(&mut input)?;
        if let Some(field) = fields.get_mut(number as usize - 1) {
            *field = Some(raw);
        }
    }
    Some(fields)
}

struct Decoder {
    values_left: usize,
}

impl Decoder {
    fn spend(&mut self, values: usize) -> Option<()> {
        self.values_left = self.values_left.saturating_sub(values);
        (self.values_left > 0).then_some(())
    }

    fn json(&mut self, text: &[u8]) -> Option<Value> {
        self.spend(json_values(text))?;
        serde_json::from_slice(text).ok()
    }

    fn message(&mut self, fields: &[Field], mut input: &[u8], depth: usize) -> Option<Map<String, Value>> {
        if depth > DEPTH_MAX {
            return None;
        }
        let nullable = fields.iter().filter(|field| field.is_nullable);
        let mut object: Map<_, _> = nullable.map(|field| (field.name.to_owned(), Value::Null)).collect();
        self.spend(object.len())?;
        let mut unknown = Map::new();
        while !input.is_empty() {
            let (number, raw) = next_field(&mut input)?;
            self.spend(1)?;
            match fields.iter().find(|field| field.number == number) {
                Some(field) => self.field(&mut object, field, raw, depth)?,
                None => push(unknown.entry(number.to_string()).or_insert(Value::Null), self.unknown(raw, depth)),
            }
        }
        for (number, values) in unknown {
            object.insert(number, if values[1].is_null() { first(values) } else { values });
        }
        Some(object)
    }

    fn field(&mut self, object: &mut Map<String, Value>, field: &Field, raw: Raw, depth: usize) -> Option<()> {
        match field.shape {
            Shape::List => {
                push(object.entry(field.name).or_insert(Value::Null), self.value(field.element, raw, depth)?);
            }
            Shape::Map => {
                let [key, value] = first_fields(raw.bytes()?)?;
                let key = String::from_utf8_lossy(bytes_or_empty(key)?).into_owned();
                let value = self.value(field.element, value.unwrap_or(Raw::Bytes(&[])), depth)?;
                object.entry(field.name).or_insert(Value::Null)[key] = value;
            }
            Shape::Single => match self.value(field.element, raw, depth)? {
                Value::Object(inline) if field.name.is_empty() => {
                    for (name, value) in inline {
                        // The two messages may have unknown fields with the same number.
                        let is_unknown = name.starts_with(|first: char| first.is_ascii_digit());
                        object.insert(if is_unknown { format!("{}.{name}", field.number) } else { name }, value);
                    }
                }
                value if field.omits_zero && (value.is_null() || value == "" || value == 0 || value == false) => {}
                value => drop(object.insert(field.name.to_owned(), value)),
            },
        }
        Some(())
    }

    fn value(&mut self, element: Type, raw: Raw, depth: usize) -> Option<Value> {
        Some(match (element, raw) {
            (Type::Bool, Raw::Varint(number)) => (number != 0).into(),
            (Type::Int, Raw::Varint(number)) => number.cast_signed().into(),
            (Type::Float, Raw::Fixed(bits)) => float(f64::from_bits(bits)),
            (Type::String, Raw::Bytes(text)) => String::from_utf8_lossy(text).into(),
            (Type::Bytes, Raw::Bytes(bytes)) => BASE64_STANDARD.encode(bytes).into(),
            (Type::Json | Type::Time | Type::MicroTime, Raw::Bytes([])) => Value::Null,
            (Type::Json, Raw::Bytes(text)) => self.json(text).unwrap_or_else(|| BASE64_STANDARD.encode(text).into()),
            (Type::Time | Type::MicroTime, Raw::Bytes(message)) => match time(message) {
                Some(time) => format!("{time:.*}", if matches!(element, Type::Time) { 0 } else { 6 }).into(),
                // Go has a few more days than jiff, such as the last of the year 9999.
                None => self.unknown(raw, depth),
            },
            (Type::IntOrString, Raw::Bytes(message)) => {
                let [is_string, number, text] = first_fields(message)?;
                match int_or_zero(is_string)? {
                    0 => int_or_zero(number)?.into(),
                    _ => String::from_utf8_lossy(bytes_or_empty(text)?).into(),
                }
            }
            (Type::Message(name), Raw::Bytes(message)) => {
                let fields = schema::message(name)?;
                let mut object = self.message(fields, message, depth + 1)?;
                match fields.first() {
                    Some(field) if field.name == WHOLE => object.remove(WHOLE).unwrap_or_default(),
                    _ => object.into(),
                }
            }
            _ => return None,
        })
    }

    /// The wire does not say what bytes are. They are tried as text, then as a message.
    fn unknown(&mut self, raw: Raw, depth: usize) -> Value {
        let bytes = match raw {
            Raw::Varint(number) => return number.cast_signed().into(),
            Raw::Fixed(bits) => return bits.into(),
            Raw::Bytes(bytes) => bytes,
        };
        let text = str::from_utf8(bytes).ok();
        if let Some(line) = text.filter(|text| !text.contains(char::is_control)) {
            return line.into();
        }
        let message = self.message(&[], bytes, depth + 1).map(Value::from);
        message.or_else(|| text.map(Value::from)).unwrap_or_else(|| BASE64_STANDARD.encode(bytes).into())
    }
}

/// About the number of values in JSON.
fn json_values(text: &[u8]) -> usize {
    let (mut count, mut in_string, mut bytes) = (0, false, text.iter());
    while let Some(byte) = bytes.next() {
        match byte {
            b'"' => in_string = !in_string,
            b'\\' => _ = bytes.next(),
            b'{' | b'[' | b',' if !in_string => count += 1,
            _ => {}
        }
    }
    count
}

/// Appends to a list. Any other value is replaced by a new list.
fn push(list: &mut Value, value: Value) {
    match list {
        Value::Array(values) => values.push(value),
        _ => *list = Value::Array(vec![value]),
    }
}

fn first(mut list: Value) -> Value {
    list[0].take()
}

/// Go prints a whole number without a fraction.
fn float(number: f64) -> Value {
    const EXACT_MAX: f64 = (1u64 << f64::MANTISSA_DIGITS) as f64;
    if number.fract() == 0.0 && number.abs() <= EXACT_MAX { (number as i64).into() } else { number.into() }
}

fn time(message: &[u8]) -> Option<Timestamp> {
    let [seconds, nanoseconds] = first_fields(message)?;
    Timestamp::new(int_or_zero(seconds)?, int_or_zero(nanoseconds)?.try_into().ok()?).ok()
}

//! Masks the contents of a Secret. A mask has neither the length nor a digest of what it hides.

use serde_json::Value;

/// Begins the annotations that are shown. `kubectl apply` and other tools copy the data into others, in any encoding.
const HARMLESS_ANNOTATIONS: &str = "kubernetes.io/service-account.";

/// Masks all fields that are not known to be harmless. `earlier` is the same Secret before a change, or null.
pub fn secret(secret: &mut Value, earlier: &Value) {
    for (name, value) in entries(secret) {
        let earlier = &earlier[name];
        match name.as_str() {
            "apiVersion" | "kind" | "type" | "immutable" => {}
            "metadata" if value.is_object() => metadata(value, earlier),
            "data" | "stringData" if value.is_object() => {
                entries(value).for_each(|(name, value)| mask(value, &earlier[name]));
            }
            _ => mask(value, earlier),
        }
    }
}

fn metadata(metadata: &mut Value, earlier: &Value) {
    for (name, value) in entries(metadata) {
        let earlier = &earlier[name];
        if name.starts_with(|first: char| first.is_ascii_digit()) {
            mask(value, earlier);
        } else if name == "annotations" {
            for (name, value) in entries(value).filter(|(name, _)| !name.starts_with(HARMLESS_ANNOTATIONS)) {
                mask(value, &earlier[name]);
            }
        }
    }
}

fn mask(value: &mut Value, earlier: &Value) {
    *value = if earlier.is_null() || earlier == value { "(masked)" } else { "(masked, changed)" }.into();
}

fn entries(value: &mut Value) -> impl Iterator<Item = (&String, &mut Value)> {
    value.as_object_mut().into_iter().flatten()
}

//! The settings of a member as those of a configuration file, wherever they have come from.

use serde_json::{Map, Value as Json, json};

use super::Config;
use crate::flags::file::paths::make_absolute;
use crate::flags::table::{FLAGS, Status, keys};
use crate::flags::{Value, Values, arguments};

impl Config {
    /// The flags that differ from their defaults, without those that only a first start reads.
    #[doc(hidden)]
    pub fn given(&self) -> Vec<(&'static str, String)> {
        self.given.iter().map(|(name, value)| (*name, value.to_string())).collect()
    }

    /// The keys of a file with which a member that has data runs in the same way, and the flags that are omitted because
    /// they have no effect. Relative paths start at `directory`.
    #[doc(hidden)]
    pub fn as_file(&self, directory: &str) -> (Map<String, Json>, Vec<&'static str>) {
        let mut values = Values { given: self.given.iter().cloned().collect(), is_from_file: false, host: None };
        make_absolute(&mut values, directory);

        let mut file = Json::Object(Map::new());
        let mut omitted = Vec::new();
        for flag in FLAGS {
            let Some(value) = values.given.get(flag.name) else { continue };
            match keys(flag).next() {
                Some(key) if !matches!(flag.status, Status::Ignored(_)) => {
                    *key.split('.').fold(&mut file, |section, name| &mut section[name]) = to_json(value);
                }
                _ => omitted.push(flag.name),
            }
        }

        let Json::Object(file) = file else { unreachable!("it has begun as an object") };
        (file, omitted)
    }
}

fn to_json(value: &Value) -> Json {
    match value {
        Value::Bool(value) => json!(value),
        Value::Int(value) => json!(value),
        Value::Uint(value) => json!(value),
        Value::List(words) => words.iter().filter(|word| **word != arguments::SEPARATOR).map(String::as_str).collect(),
        Value::Text(_) | Value::Duration(_) | Value::Urls(_) => json!(value.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Action, parse_with};

    fn config(arguments: &str, environment: &[(&str, &str)], file: &str) -> Config {
        let arguments: Vec<String> = arguments.split_whitespace().map(str::to_owned).collect();
        let environment: Vec<_> = environment.iter().map(|(name, text)| ((*name).into(), (*text).into())).collect();
        match parse_with(&arguments, &environment, &|_| Ok(file.into())) {
            Ok(Action::Run(config, _)) => *config,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn flags_and_variables_become_a_file_with_the_same_values() {
        let flags = "--name a --max-wals 9 --cert-file tls/c.pem --key-file /k.pem --host-whitelist x,y \
                     --experimental-watch-progress-notify-interval 5s --initial-cluster-token t --cors http://a:1 \
                     --archive-location s3://b/p --archive-args=--unencrypted --archive-args=--interval=5s";
        let variables = [("ETCD_QUOTA_BACKEND_BYTES", "8589934592"), ("ETCD_PRE_VOTE", "false"), ("ETCD_PROXY", "off")];
        let (file, omitted) = config(flags, &variables, "").as_file("/srv");

        assert_eq!(omitted, ["max-wals"]);
        assert_eq!(file["data-dir"], "/srv/a.etcd");
        assert_eq!(file["client-transport-security"], json!({"cert-file": "/srv/tls/c.pem", "key-file": "/k.pem"}));
        assert_eq!(file["quota-backend-bytes"], 8_589_934_592_u64);
        assert!(!file.contains_key("initial-cluster-token"));

        let again = config("--config-file f", &[], &Json::Object(file.clone()).to_string());
        assert_eq!(again.as_file("/elsewhere"), (file, Vec::new()));
    }
}

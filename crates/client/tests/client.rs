//! What programs rely on beyond the signatures. The crates in `testing` exercise the calls.

use std::time::Duration;

use client::etcdserverpb::RangeRequest;
use client::{Client, Code, Config, Credentials, Error, ErrorKind, Status, Tls, Trouble};
use prost::Message;

#[test]
fn errors_print_as_before_and_survive_a_conversion() {
    let status = Error::Status(Status { code: Code::Unknown, message: "odd".into() });
    assert_eq!(status.to_string(), "rpc error: code = Unknown desc = odd");
    assert_eq!(format!("{status:?}"), r#"Status(Status { code: Unknown, message: "odd" })"#);
    let troubles = vec![Trouble { endpoint: "h:1".into(), answered: true, reason: "busy".into() }];
    for (error, kind) in [
        (status, ErrorKind::Other),
        (Error::Deadline { troubles }, ErrorKind::Timeout),
        (Error::Config("wrong".into()), ErrorKind::Config),
    ] {
        assert_eq!(error.kind(), kind);
        let converted: Error = quorate_client::Error::from(error.clone()).into();
        assert_eq!(converted, error);
    }
}

#[test]
fn every_setting_is_converted() {
    let pair = Some(client::Pair { certificate: "a".into(), key: "b".into() });
    let config = Config {
        endpoints: vec!["h:1".into()],
        tls: Some(Tls { authorities: Some("c".into()), pair, server_name: Some("d".into()), skip_verification: true }),
        connect_timeout: Duration::from_secs(11),
        keep_alive_time: Duration::from_secs(12),
        keep_alive_timeout: Duration::from_secs(13),
        timeout: Some(Duration::from_secs(14)),
        require_leader: true,
        request_bytes_max: 15,
        response_bytes_max: 16,
        credentials: Some(Credentials::User { name: "e".into(), password: "f".into() }),
    };
    assert_eq!(format!("{config:?}"), format!("{:?}", quorate_client::Config::from(config.clone())));
}

#[tokio::test]
async fn refusals_keep_their_variants() {
    let directory = env!("CARGO_TARGET_TMPDIR");
    let tls = Some(Tls { authorities: Some(format!("{directory}/missing.crt").into()), ..Tls::default() });
    let refusal = Client::new(Config { tls, ..Config::to(["127.0.0.1:1"]) }).unwrap_err();
    assert!(matches!(refusal, Error::Tls(text) if text.starts_with("cannot read ")));

    let client = Client::new(Config::to(["127.0.0.1:1"])).unwrap();
    let listed = tokio::spawn(async move { client.list(RangeRequest { limit: 1, ..Default::default() }).await });
    assert!(matches!(listed.await.unwrap(), Err(Error::Config(_))));
}

#[test]
fn a_survey_loses_only_the_newer_fields() {
    use quorate_client::quoratepb as new;
    let survey = |awaited| {
        let observation = Some(new::Observation { id: 7, is_rotating: true, awaited, ..Default::default() });
        let members = vec![new::MemberSurvey { lag: 3, observation, ..Default::default() }];
        new::SurveyResponse { members, user: "root".into(), ..Default::default() }
    };
    let converted = client::quoratepb::SurveyResponse::from(survey(vec![8]));
    assert_eq!(converted.encode_to_vec(), survey(vec![]).encode_to_vec());
}

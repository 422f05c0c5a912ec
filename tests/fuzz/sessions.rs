//! What temporary credentials read: forms, session tokens, web tokens, key sets, trust policies and
//! an operator's key file.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::Value;
use slipring_access::{Assumer, Session, SessionTokens, TrustPolicy, TrustRequest};
use slipring_admin::connection::credentials::Key;
use slipring_config::Issuer;
use slipring_http::sts::{KeySet, Request, WebToken};

use crate::harness::{Parsed, Target, bytes_of};

/// A key set with a list of tokens that its keys have signed.
const SAMPLES: &str = include_str!("../../src/http/sts/samples.json");

const JSON_WORDS: &str = "[ ] { } \" , : [] {} \"\" null true -1 1e999 99999999999999999999 \\u0000 \\ud800 é 💾";

fn words(own: &str) -> Vec<Vec<u8>> {
    bytes_of(JSON_WORDS.split(' ').chain(own.split(' ')))
}

fn web_tokens() -> Vec<String> {
    let mut samples: Value = serde_json::from_str(SAMPLES).expect("JSON");
    serde_json::from_value(samples["tokens"].take()).expect("a list of tokens")
}

fn verify(token: &str, keys: &KeySet) -> Parsed {
    let issuer = Issuer { url: "https://id.example".to_owned(), audience: "db".to_owned(), jwks_file: None };
    WebToken::parse(token)?.verify(&issuer, keys, 1_000.0)?;
    Ok(())
}

#[test]
fn sts_forms() {
    let session = "RoleArn=arn%3Aaws%3Aiam%3A%3A000000000000%3Arole%2Fshop&RoleSessionName=acme";
    let samples = bytes_of([
        "Action=GetCallerIdentity&Version=2011-06-15".to_owned(),
        format!("Action=AssumeRole&{session}&Tags.member.1.Key=a&Tags.member.1.Value=b&ExternalId=id&Policy=%7B%7D"),
        format!("Action=AssumeRoleWithWebIdentity&{session}&WebIdentityToken=a.b.c&DurationSeconds=900"),
    ]);
    let words = words("& = + % %00 %FF %3A : / role/ Tags.member.2.Key PolicyArns.member.1.arn TransitiveTagKeys");
    Target { samples, words, parse: &|input| Ok(Request::parse(input).map(drop)?) }.fuzz();
}

#[test]
fn session_tokens() {
    let tokens = SessionTokens { cluster: "one", role: "shop", secret: "the secret of shop" };
    let tags = vec![("tenant".to_owned(), "acme".to_owned())];
    let sessions = [Session::default(), Session { tags, policy: Some("{}".to_owned()), ..Session::default() }];
    let issued = sessions.map(|session| tokens.issue(&session).expect("it is short").token);
    let parse = |input: &[u8]| -> Parsed {
        let (_, key) = tokens.open(str::from_utf8(input)?).ok_or("the token is not valid")?;
        assert!(issued.contains(&key.token), "a changed token is valid");
        Ok(())
    };
    Target { samples: bytes_of(&issued), words: words(". = - _ c2hvcA e30"), parse: &parse }.fuzz();
}

#[test]
fn web_identity_tokens() {
    let (keys, tokens) = (KeySet::parse(SAMPLES.as_bytes()).unwrap(), web_tokens());
    // A sample has the decoded header and claims on lines of their own, so that mutations reach their JSON.
    let decoded = |token: &String| {
        let parts = Vec::from_iter(token.split('.'));
        let [header, claims] = [parts[0], parts[1]].map(|part| URL_SAFE_NO_PAD.decode(part).unwrap());
        [&header, &claims, parts[2].as_bytes()].join(&b'\n')
    };
    let parse = |input: &[u8]| -> Parsed {
        let token = match Vec::from_iter(input.split(|byte| *byte == b'\n'))[..] {
            [header, claims, signature] => {
                let signed = [header, claims].map(|part| URL_SAFE_NO_PAD.encode(part)).join(".");
                format!("{signed}.{}", str::from_utf8(signature)?)
            }
            _ => str::from_utf8(input)?.to_owned(),
        };
        verify(&token, &keys)?;
        assert!(tokens.iter().any(|own| own == token.trim()), "a changed token is valid");
        Ok(())
    };
    let samples = tokens.iter().map(decoded).chain(bytes_of(&tokens)).collect();
    Target { samples, words: words(". none HS256 RS256 ES384 crit kid nbf jku"), parse: &parse }.fuzz();
}

#[test]
fn key_sets() {
    let keys = serde_json::from_str::<Value>(SAMPLES).unwrap()["keys"].take();
    let tokens = web_tokens();
    let parse = |input: &[u8]| -> Parsed {
        let keys = KeySet::parse(input)?;
        tokens.iter().try_for_each(|token| verify(token, &keys))
    };
    let words = words("kty RSA EC oct crv P-256 P-384 use enc alg AAAA AQAB =");
    Target { samples: bytes_of([format!("{{\"keys\": {keys}}}")]), words, parse: &parse }.fuzz();
}

#[test]
fn trust_policies() {
    let samples = bytes_of([
        include_str!("../../examples/tenants/orders-trust.json"),
        include_str!("../../examples/tenants/tenant-trust.json"),
    ]);
    let parse = |input: &[u8]| -> Parsed {
        let policy = TrustPolicy::parse("trust.json", str::from_utf8(input)?)?;
        let caller = Assumer::WebIdentity { issuer: "id.example.com", subject: "customer:é", audience: "slipring" };
        let tags = [("tenant".to_owned(), "acme".to_owned())];
        let _ =
            policy.check(&TrustRequest { role: "shop", caller, tags: &tags, external_id: None, session_name: "ab" });
        Ok(())
    };
    let own =
        "* ? ${ ${aws:username} Deny NotAction Service root IfExists ForAnyValue: Null sts:ExternalId aws:TagKeys";
    Target { samples, words: words(own), parse: &parse }.fuzz();
}

#[test]
fn key_files_of_operators() {
    let samples = bytes_of([
        "operator s3cret\r\n",
        r#"{"Version": 1, "AccessKeyId": "operator", "SecretAccessKey": "s3cret"}"#,
        r#"{"Credentials": {"AccessKeyId": "A", "SecretAccessKey": "s", "SessionToken": "t"}, "x": [1]}"#,
    ]);
    let words = words("admin policy= Credentials SessionToken \u{feff}");
    Target { samples, words, parse: &|input| Ok(Key::parse(input).map(drop)?) }.fuzz();
}

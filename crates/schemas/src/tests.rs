use std::path::Path;

use anyhow::{Context as _, Result};
use serde_json::{Value, json};
use tokio::net::TcpListener;

use crate::{RegistryClient, Schema, schema_id, serve_registry};

const ORDER: &str = r#"{"type": "record", "name": "Order", "namespace": "shop", "fields": [
    {"name": "id", "type": "int"},
    {"name": "note", "type": ["null", "string", "long"]},
    {"name": "state", "type": {"type": "enum", "name": "S", "symbols": ["A", "B"]}, "default": "B"},
    {"name": "next", "type": ["null", "Order"], "default": null}]}"#;
const PRICE: &str = r#"{"type": "fixed", "name": "Price", "size": 2, "logicalType": "decimal",
    "precision": 4, "scale": 2, "aliases": ["old-price"]}"#;
const SHOP: &str = "syntax = 'proto3'; package shop; import 'api/item.proto';
    message Ping { int32 id = 1; }
    message Outer { message Order { int64 order_id = 1; Item item = 2; int32 zero = 3; } }";
const FILES: [(&str, &str); 9] = [
    ("name.avsc", r#"{"type": "record", "name": "my-order", "fields": []}"#),
    ("order.avsc", ORDER),
    ("price.avsc", PRICE),
    ("key.avsc", "\"string\""),
    ("api/shop.proto", SHOP),
    ("api/item.proto", "syntax = 'proto3'; package shop; message Item { string name = 1; }"),
    ("loop.proto", "import 'loop.proto';"),
    ("lost.proto", "import 'other.proto';"),
    ("typo.proto", "syntax = 'proto3';\nmessage A { strin a = 1; }"),
];

fn load(name: &str) -> Result<Schema> {
    let file = |path: &Path| FILES.iter().find(|file| Path::new(file.0) == path);
    Schema::load(name, &|path| Ok(file(path).context("no such file")?.1.to_owned()))
}

#[test]
fn json_is_encoded_as_the_specifications_require() {
    for (name, text, body) in [
        ("order.avsc", r#"{"id": "3"}"#, &[6, 0, 2, 0][..]),
        ("order.avsc", r#"{"id": 3, "note": 1}"#, &[6, 4, 2, 2, 0]),
        ("order.avsc", r#"{"id": 3, "note": {"string": "a"}}"#, &[6, 2, 2, b'a', 2, 0]),
        ("order.avsc", r#"{"id": 1, "next": {"id": -1}}"#, &[2, 0, 2, 2, 1, 0, 2, 0]),
        ("price.avsc", "2.6", &[1, 4]),
        ("key.avsc", "k", &[2, b'k']),
        ("key.avsc", "7", &[2, b'7']),
        ("api/shop.proto", r#"{"id": 5}"#, &[0, 8, 5]),
        ("api/shop.proto#Order", r#"{"orderId": "5"}"#, &[4, 2, 0, 8, 5]),
    ] {
        let bytes = load(name).unwrap().encode(258, text).unwrap();
        assert_eq!(bytes, [&[0, 0, 0, 1, 2], body].concat(), "{text}");
        assert_eq!(schema_id(&bytes), Some(258));
    }
    assert_eq!(schema_id(&7_i64.to_be_bytes()), None);
}

#[test]
fn mistake_names_its_field_or_line() {
    for (name, text, expected) in [
        ("order.avsc", "{}", "`id` is missing"),
        ("order.avsc", "{id: 1}", "not valid JSON"),
        ("order.avsc", r#"{"id": 1, "nite": 1}"#, "no field `nite`"),
        ("order.avsc", r#"{"id": 4294967297}"#, "field `id`: expected Int"),
        ("order.avsc", r#"{"id": 1, "next": {"id": "x"}}"#, "field `next`: field `id`"),
        ("order.avsc", r#"{"id": 1, "state": "C"}"#, "one of A, B"),
        ("price.avsc", "1.234", "decimal(4, 2)"),
        ("api/shop.proto", r#"{"order_id": 1}"#, "FILE#MESSAGE"),
        ("api/shop.proto#Pong", "", "it has Ping"),
        ("name.avsc", "", "the name `my-order`"),
        ("loop.proto", "", "imports itself"),
        ("lost.proto", "", "imports other.proto"),
        ("typo.proto", "", "typo.proto:2:"),
    ] {
        let error = format!("{:#}", load(name).and_then(|it| it.encode(1, text)).unwrap_err());
        assert!(error.contains(expected), "{error}");
    }
}

#[tokio::test]
async fn record_is_decoded_with_the_schema_and_imports_from_the_registry() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(serve_registry(listener));
    let http = reqwest::Client::builder().no_proxy().build().unwrap();
    let client = RegistryClient::new(http.clone(), &url).unwrap();
    let decode = async |bytes: &[u8]| {
        let schema = client.fetch(schema_id(bytes).unwrap()).await.unwrap().unwrap();
        schema.decode(bytes).map(|text| text.parse::<Value>().unwrap()).ok()
    };
    assert!(client.fetch(1).await.unwrap().is_none());
    for (name, value) in [
        ("order.avsc", json!({"id": 1, "note": "n", "state": "A", "next": null})),
        ("api/shop.proto#Order", json!({"order_id": 1, "item": {"name": "n"}, "zero": 0})),
    ] {
        let schema = load(name).unwrap();
        let id = client.register("s", &schema).await.unwrap();
        assert_eq!(client.register("other", &schema).await.unwrap(), id);
        let bytes = schema.encode(id, &value.to_string()).unwrap();
        assert_eq!(decode(&bytes).await, Some(value));
        assert_eq!(decode(&[&bytes[..], &[0]].concat()).await, None);
    }
    let post = async |path: &str, body: Value| {
        let response = http.post(format!("{url}/subjects/{path}")).json(&body).send().await;
        response.unwrap().json::<Value>().await.unwrap()
    };
    // A client that does not register schemas looks up its own rendering of them.
    assert_eq!(post("s", json!({"schema": ORDER.replace(' ', "")})).await["id"], 1);
    assert_eq!(post("s", json!({"schema": PRICE})).await["error_code"], 40403);
    let serialized = http.get(format!("{url}/schemas/ids/3?format=serialized")).send().await;
    let serialized: Value = serialized.unwrap().json().await.unwrap();
    assert_ne!(serialized["schema"], SHOP);
    assert_eq!(post("s", serialized).await["id"], 3);

    let schema = "syntax = 'proto3'; import 'google/type/money.proto';
        message A { int32 id = 1; google.type.Money price = 2; }";
    post("a/versions", json!({"schema": schema, "schemaType": "PROTOBUF"})).await;
    assert_eq!(decode(&[0, 0, 0, 0, 4, 0, 8, 7, 18, 2, 16, 1]).await.unwrap()["id"], 7);
}

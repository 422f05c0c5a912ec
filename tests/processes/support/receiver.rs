//! A receiver for triggers, and their file.

use std::collections::BTreeMap;
use std::io::{self, BufRead as _, BufReader, Read, Write};
use std::net::TcpListener;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde_json::Value;
use tempfile::NamedTempFile;

/// One request of a trigger.
#[derive(Clone, Debug)]
pub struct Call {
    pub path: String,
    /// The names are in lower case.
    pub headers: BTreeMap<String, String>,
    pub records: Vec<Value>,
}

impl Call {
    pub fn ids(&self) -> Vec<String> {
        self.records.iter().map(id_of).collect()
    }
}

pub fn id_of(record: &Value) -> String {
    record["dynamodb"]["Keys"]["id"]["S"].as_str().expect("an id").to_owned()
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Response {
    Accept,
    With(u16, String),
    /// To the path `/elsewhere`.
    Redirect,
    HangUp,
    Hang,
    /// Status 200, with a body that never ends.
    Endless,
}

type Handler = Arc<dyn Fn(&Call) -> Response + Send + Sync>;

struct State {
    handler: Handler,
    calls: Vec<(Call, Response)>,
}

/// An HTTP server on loopback that lives as long as the test program. It begins by accepting.
#[derive(Clone)]
pub struct Receiver {
    pub url: String,
    state: Arc<Mutex<State>>,
}

impl Receiver {
    pub fn start() -> Self {
        Self::listen("http", |receiver, stream| receiver.serve(stream))
    }

    /// `serve` may wrap a connection before it passes it to [`Receiver::serve`].
    pub fn listen(
        scheme: &str,
        serve: impl Fn(&Self, std::net::TcpStream) -> io::Result<()> + Clone + Send + 'static,
    ) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let state = State { handler: Arc::new(|_| Response::Accept), calls: Vec::new() };
        let url = format!("{scheme}://{}", listener.local_addr().expect("an address"));
        let receiver = Self { url, state: Arc::new(Mutex::new(state)) };
        let server = receiver.clone();
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let (server, serve) = (server.clone(), serve.clone());
                std::thread::spawn(move || serve(&server, stream));
            }
        });
        receiver
    }

    pub fn handle(&self, handler: impl Fn(&Call) -> Response + Send + Sync + 'static) {
        self.state.lock().expect("a lock").handler = Arc::new(handler);
    }

    pub fn respond(&self, response: Response) {
        self.handle(move |_| response.clone());
    }

    pub fn calls(&self) -> Vec<Call> {
        self.state.lock().expect("a lock").calls.iter().map(|(call, _)| call.clone()).collect()
    }

    /// Returns the records that were accepted at a path, in the order of their arrival.
    pub fn accepted(&self, path: &str) -> Vec<Value> {
        let state = self.state.lock().expect("a lock");
        let calls = state.calls.iter().filter(|(call, response)| call.path == path && *response == Response::Accept);
        calls.flat_map(|(call, _)| call.records.clone()).collect()
    }

    pub fn accepted_ids(&self, path: &str) -> Vec<String> {
        self.accepted(path).iter().map(id_of).collect()
    }

    /// Returns the section of a trigger that posts to the path `/NAME`.
    pub fn trigger(&self, name: &str, table: &str, more: &str) -> String {
        let start = if more.contains("start") { "" } else { "start = 'oldest'" };
        format!("[{name}]\ntable = '{table}'\nurl = '{}/{name}'\n{start}\n{more}\n", self.url)
    }

    pub fn serve(&self, stream: impl Read + Write) -> io::Result<()> {
        let mut reader = BufReader::new(stream);
        loop {
            let call = read_call(&mut reader)?;
            let handler = Arc::clone(&self.state.lock().expect("a lock").handler);
            let response = handler(&call);
            self.state.lock().expect("a lock").calls.push((call, response.clone()));
            let (status, body) = match response {
                Response::Accept => (200, "null".to_owned()),
                Response::With(status, body) => (status, body),
                Response::Redirect => (307, String::new()),
                Response::HangUp => return Ok(()),
                Response::Hang => return io::copy(&mut reader, &mut io::sink()).map(drop),
                Response::Endless => {
                    let stream = reader.get_mut();
                    stream.write_all(b"HTTP/1.1 200 OK\r\n\r\n")?;
                    loop {
                        stream.write_all(&[b' '; 1 << 14])?;
                        std::thread::sleep(Duration::from_micros(100));
                    }
                }
            };
            let head = format!("HTTP/1.1 {status} X\r\nLocation: /elsewhere\r\nContent-Length: {}\r\n", body.len());
            reader.get_mut().write_all(format!("{head}\r\n{body}").as_bytes())?;
        }
    }
}

fn read_call(reader: &mut BufReader<impl Read>) -> io::Result<Call> {
    let head: Vec<String> = reader.by_ref().lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
    let path = head.first().and_then(|line| line.split(' ').nth(1)).ok_or(io::ErrorKind::UnexpectedEof)?.to_owned();
    let headers = head.iter().filter_map(|line| line.split_once(": "));
    let headers = BTreeMap::from_iter(headers.map(|(name, value)| (name.to_ascii_lowercase(), value.to_owned())));
    let length = headers.get("content-length").and_then(|length| length.parse().ok());
    let mut body = vec![0; length.ok_or(io::ErrorKind::UnexpectedEof)?];
    reader.read_exact(&mut body)?;
    let mut event: Value = serde_json::from_slice(&body)?;
    Ok(Call { path, headers, records: serde_json::from_value(event["Records"].take())? })
}

/// A file of triggers that only its owner can read.
pub struct TriggersFile(NamedTempFile);

impl TriggersFile {
    pub fn new(text: &str) -> Self {
        let file = Self(NamedTempFile::new().expect("a file"));
        file.write(text);
        file
    }

    pub fn write(&self, text: &str) {
        std::fs::write(&self.0, text).expect("the file can be written");
    }

    pub fn path(&self) -> &str {
        self.0.path().to_str().expect("a plain path")
    }
}

use super::*;
use crate::tasks::AbortOnDrop;
use std::sync::Mutex;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

/// A server on loopback that sends its responses in order, one on each connection.
struct Server {
    url: String,
    requests: Arc<Mutex<Vec<String>>>,
    _task: AbortOnDrop<()>,
}

impl Server {
    async fn start(responses: Vec<String>) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let requests = Arc::<Mutex<Vec<String>>>::default();
        let seen = Arc::clone(&requests);
        let task = AbortOnDrop::spawn("test", async move {
            for response in responses {
                let (mut stream, _) = listener.accept().await.unwrap();
                let mut request = vec![0; 4096];
                let length = stream.read(&mut request).await.unwrap();
                seen.lock().unwrap().push(String::from_utf8_lossy(&request[..length]).into_owned());
                // The client closes the connection if the response is too large.
                let _ = stream.write_all(response.as_bytes()).await;
            }
            std::future::pending().await
        });
        Self { url, requests, _task: task }
    }

    fn requests(&self) -> Vec<String> {
        self.requests.lock().unwrap().clone()
    }
}

fn response(status: u16, headers: &str, body: &str) -> String {
    format!(
        "HTTP/1.1 {status} X\r\nconnection: close\r\ncontent-length: {}\r\n{headers}\r\n{body}",
        body.len()
    )
}

fn request(url: &str) -> Request {
    let value =
        vec![HeaderPart::Text("Bearer ".to_owned()), HeaderPart::Secret("token".to_owned())];
    Request {
        headers: vec![("Authorization".to_owned(), value)],
        ..Request::new("look", Method::Post, url.to_owned())
    }
}

async fn send(request: &Request) -> Reply {
    let secrets = Secrets::Value("s3cret\n".to_owned().into());
    CloudClient::new(secrets, CloudRequestMetrics::default()).unwrap().send(request).await
}

#[tokio::test]
async fn key_quoted_by_api_is_redacted() {
    let server =
        Server::start(vec![response(401, "", r#"{"error": "s3cret or s\u0033cret is invalid"}"#)])
            .await;
    let request = request(&server.url);
    let message = request.parse_reply(&send(&request).await).unwrap_err().message;
    assert!(message.contains("status 401: (hidden) or (hidden) is invalid"), "{message}");
    assert!(server.requests()[0].contains("authorization: Bearer s3cret\r\n"));
}

#[tokio::test]
async fn redirect_is_followed_only_within_origin() {
    let other = Server::start(vec![response(200, "", "")]).await;
    let elsewhere = format!("location: {}/stolen\r\n", other.url);
    let server = Server::start(vec![
        response(307, "location: /moved\r\n", ""),
        response(307, &elsewhere, ""),
    ])
    .await;
    let request = request(&server.url);
    let message = request.parse_reply(&send(&request).await).unwrap_err().message;
    assert!(message.contains("redirect to another host"), "{message}");
    assert!(server.requests()[1].starts_with("POST /moved "));
    assert_eq!(other.requests().len(), 0);
}

#[tokio::test]
async fn request_with_incomplete_response_is_lost_and_not_retried() {
    let truncated = "HTTP/1.1 201 X\r\ncontent-length: 9\r\n\r\n{".to_owned();
    for broken in [String::new(), truncated, response(200, "", &"x".repeat(MAX_BODY_SIZE + 1))] {
        let server = Server::start(vec![broken, response(200, "", "")]).await;
        assert!(matches!(send(&request(&server.url)).await, Reply::Lost(_)));
        assert_eq!(server.requests().len(), 1);
    }
    let silent = Server::start(Vec::new()).await;
    let impatient = Request { timeout: Duration::from_millis(200), ..request(&silent.url) };
    assert!(
        matches!(send(&impatient).await, Reply::Lost(reason) if reason.contains("within 200ms"))
    );
}

#[tokio::test]
async fn refused_connection_counts_as_not_sent() {
    // A socket that is bound and does not listen keeps other tests off its port.
    let closed = tokio::net::TcpSocket::new_v4().unwrap();
    closed.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let reply = send(&request(&format!("http://{}", closed.local_addr().unwrap()))).await;
    assert!(matches!(&reply, Reply::NotSent(reason) if reason.contains("refused")), "{reply:?}");
}

#[test]
fn retry_delay_comes_from_retry_after_then_reset_time() {
    let pause = |headers: &[(&'static str, &str)]| {
        let headers = headers
            .iter()
            .map(|(name, value)| (HeaderName::from_static(name), value.parse().unwrap()));
        retry_after(&headers.collect(), UNIX_EPOCH + Duration::from_secs(1000))
            .map(|delay| delay.as_secs())
    };
    assert_eq!(pause(&[("retry-after", "7"), ("x-ratelimit-reset", "1020")]), Some(7));
    assert_eq!(pause(&[("retry-after", "soon"), ("x-ratelimit-reset", "1020")]), Some(20));
    assert_eq!(pause(&[("retry-after", "Thu, 01 Jan 1970 00:17:00 GMT")]), Some(20));
    assert_eq!(
        pause(&[("date", "Thu, 01 Jan 1970 00:00:10 GMT"), ("x-ratelimit-reset", "15")]),
        Some(5)
    );
    assert_eq!(pause(&[("x-ratelimit-reset", "5")]), Some(0));
    assert_eq!([pause(&[("x-ratelimit-reset", "18446744073709551615")]), pause(&[])], [None, None]);
}

#[test]
fn changed_secret_file_is_used_for_next_request() {
    let directory = std::env::temp_dir().join(format!("cloud-secrets-{}", std::process::id()));
    std::fs::create_dir_all(&directory).unwrap();
    let read = |secrets: &Secrets, text: &str| {
        std::fs::write(directory.join("token"), text).unwrap();
        secrets.read("token")
    };
    let (files, metal) =
        (Secrets::Directory(directory.clone()), Secrets::MetalFile(directory.join("token")));
    assert_eq!(read(&files, "\u{feff}one\r\n").unwrap(), "one");
    assert_eq!(read(&files, "two").unwrap(), "two");
    assert_eq!(read(&metal, "\u{feff}{\"apiKey\": \"three\"}\r\n").unwrap(), "three");
    assert!(read(&files, "\n").unwrap_err().ends_with("token is empty"));
    assert!(read(&files, "s3cret\nX-Other: 1").is_err_and(|error| !error.contains("s3cret")));
    std::fs::remove_dir_all(&directory).unwrap();
}

#[tokio::test]
async fn post_without_body_has_length_zero_and_get_has_none() {
    let server = Server::start(vec![response(204, "", ""); 2]).await;
    for method in [Method::Post, Method::Get] {
        send(&Request { method, ..request(&server.url) }).await;
    }
    let requests = server.requests();
    assert!(requests[0].contains("content-length: 0\r\n"), "{requests:?}");
    assert!(!requests[1].contains("content-length"), "{requests:?}");
}

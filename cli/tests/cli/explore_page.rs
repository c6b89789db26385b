//! The page of `explore` in a browser.

use std::io::{self, BufRead, BufReader, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::process::Child;
use std::sync::Mutex;
use std::thread;

use leasehold_tests::command::command;
use leasehold_tests::eventually;
use serde_json::json;

use crate::browser::Browser;

/// Replaces the frames by whether each shows its whole diagram without scrolling.
const MEASURE: &str = r"<script>onload = () => {
  const frames = [...document.querySelectorAll('iframe')];
  const diagram = frame => frame.contentDocument.querySelector('svg');
  // The browser's virtual time stands still while the frames load their states.
  setTimeout(() => {
    document.body.textContent = JSON.stringify(frames.map(frame => {
      if (!diagram(frame)) return 'no diagram';
      const { width, right, bottom } = diagram(frame).getBoundingClientRect();
      return width > 300 && right <= frame.clientWidth && bottom <= frame.clientHeight;
    }));
  }, 3000);
}</script>";

/// Ends the program, also if the test fails.
struct Explorer(Child);

impl Drop for Explorer {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Sends a first request, and lets no other connection open before its reply. Of several connections that arrive at
/// once, stateright's server may leave one waiting until another closes, which can take a browser five minutes.
fn connect_in_turn(explorer: SocketAddr, request: &[u8]) -> io::Result<TcpStream> {
    static TURN: Mutex<()> = Mutex::new(());
    if request.is_empty() {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    let _turn = TURN.lock().unwrap();
    let mut server = TcpStream::connect(explorer)?;
    server.write_all(request)?;
    server.peek(&mut [0])?;
    Ok(server)
}

/// Serves `page` as `/frames`, and relays all else to the explorer: a script can look only into
/// frames of its own origin.
fn serve_beside(explorer: SocketAddr, page: String) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let serve = move |mut browser: TcpStream| {
        let mut request = BufReader::new(browser.try_clone()?);
        if request.fill_buf()?.starts_with(b"GET /frames ") {
            let head = "HTTP/1.1 200 OK\r\nContent-Type: text/html\r\nConnection: close";
            write!(browser, "{head}\r\nContent-Length: {}\r\n\r\n{page}", page.len())?;
            return io::copy(&mut request, &mut io::sink());
        }
        let mut server = connect_in_turn(explorer, request.buffer())?;
        request.consume(request.buffer().len());
        let mut replies = server.try_clone()?;
        thread::spawn(move || io::copy(&mut replies, &mut browser));
        let relayed = io::copy(&mut request, &mut server);
        server.shutdown(Shutdown::Both).and(relayed)
    };
    thread::spawn(move || {
        for browser in listener.incoming().flatten() {
            let serve = serve.clone();
            thread::spawn(move || serve(browser));
        }
    });
    address
}

/// Also returns its address, and the path that it tells the user to open.
fn start() -> (Explorer, SocketAddr, String) {
    let folder = tempfile::tempdir().unwrap();
    let address = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
    let mut explorer = Explorer(
        command(folder.path(), &["explore", "--address", &address.to_string()]).spawn().unwrap(),
    );
    let mut lines = BufReader::new(explorer.0.stdout.take().unwrap()).lines();
    let first = lines.next().unwrap().unwrap();
    let printed =
        first.split(' ').find_map(|it| it.strip_prefix(&format!("http://{address}"))).unwrap();
    assert!(eventually(|| TcpStream::connect(address).is_ok()));
    (explorer, address, printed.to_owned())
}

#[test]
fn the_first_steps_are_served() {
    let (_explorer, address, _) = start();
    let mut connection = TcpStream::connect(address).unwrap();
    connection.write_all(b"GET /.states/0 HTTP/1.0\r\n\r\n").unwrap();
    let reply = io::read_to_string(connection).unwrap();
    assert!(reply.contains("c0 tries to acquire the lock") && reply.contains("<svg"), "{reply}");
}

#[test]
#[ignore = "needs other programs"]
fn the_diagram_is_on_the_first_screen() {
    let Some(browser) = Browser::find() else { return };
    let (_explorer, address, printed) = start();

    let mut frames = String::new();
    for path in [&printed, "/#/steps/0/0/0"] {
        for width in [1400, 800] {
            frames += &format!("<iframe width={width} height=900 src='{path}'></iframe>");
        }
    }
    let site = serve_beside(address, format!("<!doctype html>{MEASURE}{frames}"));
    let seen = browser.measure(&format!("http://{site}/frames"), &["--virtual-time-budget=4000"]);
    assert_eq!(seen, json!([true, true, true, true]));
}

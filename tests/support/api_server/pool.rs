//! API servers that tests borrow, because a start costs more processor time than most tests.
//!
//! The programs watch all namespaces, so a test borrows a whole server. It connects to the pool's Unix socket and reads one line that
//! says how to reach the server. When the process of the test has ended, the pool empties the server and lends it again.

use super::reset::InitialObjects;
use super::{Access, Bare};
use crate::scratch::ScratchFolder;
use crate::wait::SOON;
use anyhow::{Context, Result, anyhow};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use std::cell::{Cell, RefCell};
use std::convert::Infallible;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::{Mutex, Notify, Semaphore};

/// The variable that names the socket of the pool. Without it, each test starts a server of its own.
pub const SOCKET_VARIABLE: &str = "KUBE_VIP_TEST_API_POOL";

const SOCKET_FILE: &str = "pool";
/// A server at rest takes processor time, too.
const MAX_UNUSED_TIME: Duration = Duration::from_secs(40);

/// The servers; they are started when a test finds none unused and none being emptied, and end with this value.
pub struct Pool {
    listener: UnixListener,
    unused: RefCell<Vec<Server>>,
    /// The number of returned servers that are being emptied.
    emptying: Cell<usize>,
    emptied: Notify,
    /// Tests get those servers in the order in which they asked.
    turn: Mutex<()>,
    /// A start keeps a processor busy. With ten at once, none would be ready before the last.
    starts: Semaphore,
    started: Cell<usize>,
    lent: Cell<usize>,
    folder: ScratchFolder,
}

struct Server {
    bare: Bare,
    initial_objects: InitialObjects,
    returned_at: Instant,
}

impl Pool {
    /// An empty pool.
    ///
    /// # Errors
    /// Its socket cannot be made.
    pub fn new() -> Result<Self> {
        let folder = ScratchFolder::new()?;
        let listener = UnixListener::bind(folder.join(SOCKET_FILE))?;
        Ok(Self {
            listener,
            unused: RefCell::default(),
            emptying: Cell::new(0),
            emptied: Notify::new(),
            turn: Mutex::new(()),
            starts: Semaphore::new(std::thread::available_parallelism()?.get()),
            started: Cell::new(0),
            lent: Cell::new(0),
            folder,
        })
    }

    /// The value for [`SOCKET_VARIABLE`].
    #[must_use]
    pub fn socket(&self) -> PathBuf {
        self.folder.join(SOCKET_FILE)
    }

    /// How many servers it has started.
    #[must_use]
    pub const fn started(&self) -> usize {
        self.started.get()
    }

    /// How often it has lent one.
    #[must_use]
    pub const fn lent(&self) -> usize {
        self.lent.get()
    }

    /// Lends servers until this future is dropped.
    ///
    /// # Errors
    /// The socket fails.
    pub async fn serve(&self) -> Result<Infallible> {
        let mut loans = FuturesUnordered::new();
        loop {
            tokio::select! {
                accepted = self.listener.accept() => loans.push(self.lend(accepted?.0)),
                // After an error the server is dropped, and the next test gets a new one.
                Some(_) = loans.next() => {}
                () = tokio::time::sleep(MAX_UNUSED_TIME / 4) => {}
            }
            self.unused
                .borrow_mut()
                .retain(|server| server.returned_at.elapsed() < MAX_UNUSED_TIME);
        }
    }

    async fn lend(&self, mut test: UnixStream) -> Result<()> {
        let server = self.unused_or_new().await;
        let answer = match &server {
            Ok(server) => Ok(&server.bare.access),
            Err(error) => Err(format!("{error:#}")),
        };
        test.write_all(format!("{}\n", serde_json::to_string(&answer)?).as_bytes()).await?;
        let server = server?;
        self.lent.set(self.lent.get() + 1);
        test.read_to_end(&mut Vec::new()).await?;
        self.emptying.set(self.emptying.get() + 1);
        let result = self.take_back(server).await;
        self.emptying.set(self.emptying.get() - 1);
        self.emptied.notify_one();
        result
    }

    async fn take_back(&self, server: Server) -> Result<()> {
        // Other tests wait for this, so a server that hangs is given up.
        tokio::time::timeout(SOON, server.initial_objects.restore(&server.bare.client)).await??;
        self.unused.borrow_mut().push(Server { returned_at: Instant::now(), ..server });
        Ok(())
    }

    /// Waits for a server that is being emptied. That takes long only on a busy machine, where another start would slow down all tests.
    async fn take_unused(&self) -> Result<Option<Server>> {
        let _turn = self.turn.lock().await;
        while self.unused.borrow().is_empty() && self.emptying.get() > 0 {
            self.emptied.notified().await;
        }
        let unused = self.unused.borrow_mut().pop();
        if let Some(server) = &unused {
            std::fs::write(server.bare.audit_log(), "")?;
        }
        Ok(unused)
    }

    async fn unused_or_new(&self) -> Result<Server> {
        if let Some(server) = self.take_unused().await? {
            return Ok(server);
        }
        let _permit = self.starts.acquire().await?;
        // A server may have come back during the wait for the permit.
        if let Some(server) = self.take_unused().await? {
            return Ok(server);
        }
        self.started.set(self.started.get() + 1);
        let bare = Bare::start_own().await?;
        let initial_objects = InitialObjects::read(&bare.client).await?;
        Ok(Server { bare, initial_objects, returned_at: Instant::now() })
    }
}

/// Borrows a server until this process ends.
pub(super) async fn borrow(socket: &Path) -> Result<Access> {
    let mut pool = UnixStream::connect(socket).await.context("the pool of API servers is gone")?;
    let mut line = String::new();
    BufReader::new(&mut pool).read_line(&mut line).await?;
    // Programs of the test may write to the server after its `Bare` is dropped.
    std::mem::forget(pool.into_std()?);
    let answer: Result<Access, String> = serde_json::from_str(&line)?;
    answer.map_err(|error| anyhow!(error))
}

//! `caudal serve`: what it says, how it ends, and the folders, ports and keys it refuses.

use std::io::{BufRead, BufReader};
use std::net::TcpStream;
use std::path::Path;
use std::process::{Child, Command, Output, Stdio};

use caudal_harness::broker_bin::{Broker, caudal, serve};
use caudal_tests::api::{Stage, start};

/// Runs a `serve` that must end by itself.
fn refused(data: &Path, settings: &[&str]) -> (i32, String) {
    let settings: Vec<_> = settings.iter().map(Into::into).collect();
    let output: Output = serve(data, &settings, "127.0.0.1:0").output().expect("the binary under test runs");
    assert_eq!(output.stdout, b"", "it was never ready");
    (output.status.code().expect("it ended by itself"), String::from_utf8_lossy(&output.stderr).into_owned())
}

#[tokio::test]
async fn an_orderly_stop_ends_with_0_and_everything_is_there_again() {
    let mut stage = Stage::new().await;
    stage.api.create("t", 1, &[]).await;
    for round in 0..3 {
        stage.api.send_values("t", 0, &["x", "y"]).await;
        stage.broker.terminate().unwrap();
        assert_eq!(stage.broker.wait().unwrap().code(), Some(0), "round {round}: {}", stage.broker.log());
        stage.restart().await;
        assert_eq!(stage.api.read_all("t", 0).await.len(), (round + 1) * 2);
    }
}

#[test]
fn a_folder_in_use_is_refused_with_the_others_pid() {
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path().join("data");
    let broker = start(&data, &[]);
    let (code, said) = refused(&data, &[]);
    assert_eq!(code, 1, "{said}");
    assert!(said.contains(&broker.pid().to_string()), "{said}");
    assert!(broker.stop().unwrap().success());
    assert!(start(&data, &[]).stop().unwrap().success(), "it is free again");
}

#[test]
fn a_folder_that_is_a_file_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path().join("data");
    std::fs::write(&data, "mine").unwrap();
    let (code, said) = refused(&data, &[]);
    assert_eq!(code, 1, "{said}");
    assert!(said.contains("data"), "it names the path: {said}");
    assert_eq!(std::fs::read(&data).unwrap(), b"mine");
}

#[test]
fn a_broker_that_cannot_read_its_topics_says_so_and_ends() {
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path().join("data");
    assert!(start(&data, &[]).stop().unwrap().success());
    let control = data.join("topics/00000000-0000-0000-0000-000000000001/0/1/0000000001.log");
    let aside = folder.path().join("aside");
    // As where the rights of a file let nobody read it: also not root, who runs tests.
    std::fs::rename(&control, &aside).unwrap();
    std::fs::create_dir(&control).unwrap();
    let (code, said) = refused(&data, &[]);
    assert_eq!(code, 1, "{said}");
    assert!(said.contains("cannot read the cluster metadata") && said.contains("0000000001.log"), "{said}");
    std::fs::remove_dir(&control).unwrap();
    std::fs::rename(&aside, &control).unwrap();
    assert!(start(&data, &[]).stop().unwrap().success(), "nothing was changed");
}

#[test]
fn a_broker_alone_whose_topics_a_newer_release_wrote_leaves_them_alone() {
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path().join("data");
    let control = data.join("topics/00000000-0000-0000-0000-000000000001/0");
    assert!(start(&data, &[]).stop().unwrap().success());
    // Rebuilt, it begins with a snapshot.
    std::fs::remove_dir_all(&control).unwrap();
    assert!(start(&data, &[]).stop().unwrap().success());
    let mut files = std::fs::read_dir(&control).unwrap().map(|entry| entry.unwrap().path());
    let snapshot = files.find(|path| path.extension().is_some_and(|end| end == "snap")).expect("a snapshot");
    let before = std::fs::read(&snapshot).unwrap();
    let mut newer = before.clone();
    newer[8] += 1;
    let sum = crc32fast::hash(&newer[..68]);
    newer[68..72].copy_from_slice(&sum.to_le_bytes());
    std::fs::write(&snapshot, &newer).unwrap();
    let (code, said) = refused(&data, &[]);
    assert_eq!(code, 1, "{said}");
    assert!(
        said.contains("cannot read the cluster metadata") && said.contains("install a newer release"),
        "{said}"
    );
    assert_eq!(std::fs::read(&snapshot).unwrap(), newer);
    std::fs::write(&snapshot, &before).unwrap();
    assert!(start(&data, &[]).stop().unwrap().success());
}

#[test]
fn a_partition_that_cannot_be_opened_does_not_look_empty() {
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path().join("data");
    let broker = start(&data, &[]);
    let run = |broker: &Broker, arguments: &[&str], stdin: &[u8]| {
        caudal(broker.address(), arguments, stdin).unwrap()
    };
    assert!(run(&broker, &["topic", "create", "t", "-p", "2"], b"").status.success());
    for partition in ["0", "1"] {
        assert!(run(&broker, &["produce", "t", "-p", partition], b"a record\n").status.success());
    }
    assert!(broker.stop().unwrap().success());
    let topics = std::fs::read_dir(data.join("topics")).unwrap().map(|entry| entry.unwrap().path());
    let log = topics
        .map(|topic| topic.join("0/1/0000000001.log"))
        .find(|log| log.exists() && !log.to_str().unwrap().contains("00000000-0000-0000-0000"));
    let log = log.expect("the log of the first partition");
    std::fs::remove_file(&log).unwrap();
    std::fs::create_dir(&log).unwrap();
    let broker = start(&data, &[]);
    let read = run(&broker, &["consume", "t", "-e", "--timeout", "3s"], b"");
    let said = String::from_utf8_lossy(&read.stderr);
    assert!(!read.status.success() && said.contains("t:0: ") && said.contains("0000000001.log"), "{said}");
    // Members read the others, wherever they begin.
    for begin in ["start", "end"] {
        let reader = ["consume", "t", "-g", begin, "-o", begin, "-n", "1"];
        std::thread::scope(|scope| {
            let reading = scope.spawn(|| run(&broker, &reader, b""));
            while !reading.is_finished() {
                assert!(run(&broker, &["produce", "t", "-p", "1"], b"a record\n").status.success());
            }
            assert_eq!(reading.join().unwrap().stdout, b"a record\n", "from the {begin}");
        });
    }
}

#[test]
fn a_folder_of_another_version_is_refused_and_left_alone() {
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path().join("data");
    assert!(start(&data, &[]).stop().unwrap().success());
    let files = ["identity", "identity.copy"].map(|name| data.join(name));
    let was = std::fs::read_to_string(&files[0]).unwrap();
    let number = was.find(|c: char| c.is_ascii_digit()).expect("the format's version is a number");
    let mut newer = was.clone();
    newer.replace_range(number..=number, "9");
    files.iter().for_each(|file| std::fs::write(file, &newer).unwrap());
    let (code, said) = refused(&data, &[]);
    assert_eq!(code, 1, "{said}");
    assert!(files.iter().all(|file| std::fs::read_to_string(file).unwrap() == newer));
    std::fs::write(&files[0], was).unwrap();
    assert!(start(&data, &[]).stop().unwrap().success());
}

#[test]
fn a_port_in_use_is_refused_by_name() {
    let folder = tempfile::tempdir().unwrap();
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = taken.local_addr().unwrap().to_string();
    let output = serve(&folder.path().join("data"), &[], &address).output().unwrap();
    let said = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(1), "{said}");
    assert!(said.contains(&address), "{said}");
}

#[test]
fn a_log_that_nobody_reads_stops_no_write() {
    let folder = tempfile::tempdir().unwrap();
    let mut command = serve(&folder.path().join("data"), &[], "127.0.0.1:0");
    let mut broker = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    drop(broker.stderr.take());
    let address = &address(&mut broker);
    // Each logs a line, on the thread that does the work.
    for topic in ["a", "b", "c"] {
        let created = caudal(address, &["topic", "create", topic], b"").unwrap();
        assert!(created.status.success(), "{created:?}");
        let written = caudal(address, &["produce", topic], b"x\n").unwrap();
        assert!(written.status.success(), "{written:?}");
    }
    stop(broker);
}

#[test]
fn a_broker_whose_folder_is_removed_says_so_and_ends() {
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path().join("data");
    let mut broker = start(&data, &[]);
    // The broker must not create or restore a file in the directory while that is being emptied.
    caudal_tests::journal::wait_until_enabled(&broker);
    let removed = folder.path().join("removed");
    std::fs::rename(&data, &removed).unwrap();
    std::fs::remove_dir_all(&removed).unwrap();
    assert_eq!(
        broker.wait().unwrap().code(),
        Some(5),
        "as with a disk that fails: nobody starts it again unseen"
    );
    assert!(
        broker.log().contains("it was removed, moved or replaced while the broker was running"),
        "{}",
        broker.log()
    );
}

#[test]
fn partitions_leave_open_files_for_clients() {
    let folder = tempfile::tempdir().unwrap();
    let mut few = with_files(700, &serve(&folder.path().join("data"), &[], "127.0.0.1:0"));
    let mut broker = few.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
    let address = &address(&mut broker);
    let create = |name: &str, partitions| {
        let made = caudal(address, &["topic", "create", name, "-p", partitions], b"").unwrap();
        made.status.success().then_some(()).ok_or(String::from_utf8_lossy(&made.stderr).into_owned())
    };
    let refused = create("large", "1000").unwrap_err();
    assert!(refused.contains("the open file limit is 700 (ulimit -n, LimitNOFILE)"), "{refused}");
    // As many as there may be, each with its file open.
    let made = (0..100).take_while(|number| create(&format!("t{number}"), "10").is_ok()).count();
    assert!((1..99).contains(&made), "{made} topics");
    let held: Vec<_> = (0..20).map(|_| TcpStream::connect(address).unwrap()).collect();
    let written = caudal(address, &["produce", "t0"], b"x\n").unwrap();
    assert!(written.status.success(), "{written:?}");
    drop(held);
    stop(broker);
}

/// Where a broker takes requests, once it does.
fn address(broker: &mut Child) -> String {
    let mut ready = String::new();
    BufReader::new(broker.stdout.take().unwrap()).read_line(&mut ready).unwrap();
    ready.split_whitespace().find_map(|word| word.strip_prefix("grpc=")).expect(&ready).to_owned()
}

fn stop(mut broker: Child) {
    rustix::process::kill_process(rustix::process::Pid::from_child(&broker), rustix::process::Signal::TERM)
        .unwrap();
    assert_eq!(broker.wait().unwrap().code(), Some(0));
}

#[test]
fn an_unknown_key_is_refused_with_the_nearest_known_one() {
    let folder = tempfile::tempdir().unwrap();
    let (code, said) = refused(&folder.path().join("data"), &["grpc.listne=127.0.0.1:0"]);
    assert_eq!(code, 1, "{said}");
    assert!(said.contains("grpc.listne") && said.contains("grpc.listen"), "{said}");
    let file = folder.path().join("broker.toml");
    std::fs::write(&file, "[grpc]\nlisten = \"127.0.0.1:0\"\nlissen = 1\n").unwrap();
    let path = file.to_str().unwrap();
    let output = caudal("", &["serve", "-c", path], b"").unwrap();
    let said = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(1), "{said}");
    assert!(said.contains("lissen") && said.contains("listen"), "{said}");
}

#[test]
fn listening_to_the_world_needs_a_word() {
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path().join("data");
    let output = serve(&data, &[], "0.0.0.0:0").output().unwrap();
    let said = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(1), "{said}");
    assert!(said.contains("security.allow_insecure"), "{said}");
}

#[test]
fn the_number_of_shards_may_change_at_any_restart() {
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path().join("data");
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    for (round, shards) in [1, 4, 2].into_iter().enumerate() {
        let broker: Broker = start(&data, &[&format!("shards={shards}")]);
        runtime.block_on(async {
            let api = caudal_tests::api::Api::connect(&broker).await;
            if round == 0 {
                api.create("t", 8, &[]).await;
            }
            for partition in 0..8 {
                api.send_values("t", partition, &["x"]).await;
                assert_eq!(api.read_all("t", partition).await.len(), round + 1);
            }
        });
        assert!(broker.stop().unwrap().success());
    }
}

/// The same command, which may open only so many files.
fn with_files(files: u32, command: &Command) -> Command {
    let mut limited = Command::new("sh");
    limited.args(["-c", &format!("ulimit -n {files} && exec \"$0\" \"$@\"")]);
    limited.arg(command.get_program()).args(command.get_args());
    limited
}

#[test]
fn a_start_that_runs_out_of_files_ends_and_says_why() {
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path().join("data");
    let broker = start(&data, &[]);
    assert!(caudal(broker.address(), &["topic", "create", "t", "-p", "40"], b"").unwrap().status.success());
    assert!(broker.stop().unwrap().success());
    // Too few for the logs; then enough for them, and for the threads of only some shards.
    for (files, shards, why) in
        [(64, "shards=1", "too low for a broker with 57 logs"), (160, "shards=32", "cannot start a thread")]
    {
        let few = with_files(files, &serve(&data, &[shards.into()], "127.0.0.1:0"));
        let mut bounded = Command::new("timeout");
        let ended =
            bounded.args(["-sKILL", "60"]).arg(few.get_program()).args(few.get_args()).output().unwrap();
        let said = String::from_utf8_lossy(&ended.stderr);
        assert!(ended.status.code() == Some(1) && said.contains(why), "{}: {said}", ended.status);
    }
}

#[test]
fn a_segment_that_is_deleted_under_a_broker_is_reported() {
    let folder = tempfile::tempdir().unwrap();
    let broker = start(&folder.path().join("data"), &[]);
    let run = |arguments: &[&str]| {
        String::from_utf8(caudal(broker.address(), arguments, b"").unwrap().stdout).unwrap()
    };
    run(&["topic", "create", "t"]);
    assert!(caudal(broker.address(), &["produce", "t"], b"x\n").unwrap().status.success());
    assert!(
        Command::new("find")
            .arg(broker.data())
            .args(["-name", "*.log", "-delete"])
            .status()
            .unwrap()
            .success()
    );
    let is_reported = (0..300).any(|_| {
        caudal_tests::load::pause(200);
        run(&["cluster", "health"])
            .lines()
            .any(|line| line.starts_with("file-deleted") && line.contains("t:0"))
    });
    assert!(is_reported, "{}", broker.log());
    assert_eq!(run(&["consume", "t", "-e"]), "x\n", "its records can still be saved");
}

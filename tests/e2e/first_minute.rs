//! Checks the output of the first commands in the README and in `docs/guides/getting-started.md`.

use caudal_harness::{Cli, Fixture, Process, wait};
use caudal_tests::repository::in_repository;

/// The blocks of shell and of output in a section of a page, in order.
fn blocks(page: &str, heading: &str) -> Vec<String> {
    let page = std::fs::read_to_string(in_repository(page)).unwrap();
    let section = page.split(&format!("## {heading}\n")).nth(1).expect("the section is there");
    let section = section.split("\n## ").next().unwrap_or(section);
    let blocks = section.split("```").skip(1).step_by(2);
    // The first line of a block names its language.
    blocks.map(|block| block.split_once('\n').expect("a block has lines").1.trim().to_owned()).collect()
}

/// Starts the commands of a page in a shell. Its `$0` is the binary under test.
fn shell(cli: &Cli, commands: &str) -> Process {
    cli.wrapped(["bash", "-ec", &format!("caudal() {{ \"$0\" \"$@\"; }}\n{commands}")]).spawn("")
}

#[test]
fn the_first_record_comes_back_as_the_readme_says() {
    let broker = Fixture::new().broker();
    let blocks = blocks("README.md", "The first record");
    let [_serve, commands, output, ..] = &blocks[..] else { panic!("three blocks come first") };
    let said = shell(&broker, commands).finish().success().unwrap();
    assert_eq!(said.lines().last(), Some(output.as_str()), "{said}");
}

#[test]
fn two_terminals_share_the_work_as_the_guide_says() {
    let broker = Fixture::new().topic("greetings -p 3").broker();
    let run = |commands: &str| shell(&broker, commands).finish().success().unwrap();
    let blocks = blocks("docs/guides/getting-started.md", "Use a consumer group");
    let [read, write, look, ..] = &blocks[..] else { panic!("three blocks of commands come first") };
    // With `exec`, killing the shell kills the consumer.
    let readers = [(); 2].map(|()| shell(&broker, &read.replace("caudal ", "exec \"$0\" ")));
    wait::until("both members have partitions, and keep them", || {
        let described = broker.run("group describe readers --output json").success()?;
        wait::that(serde_json::from_str::<serde_json::Value>(&described)?["groups"][0].take(), |group| {
            let members = group["members"].as_array().map(Vec::as_slice).unwrap_or_default();
            let has_some = |member: &serde_json::Value| member["assigned"] != serde_json::json!([]);
            group["state"] == "stable" && members.len() == 2 && members.iter().all(has_some)
        })
    });
    run(write);
    let printed = wait::until("30 lines are printed", || {
        wait::that(readers.each_ref().map(Process::stdout), |texts| {
            texts.concat().matches('\n').count() >= 30
        })
    });
    let number = |line: &str| line.split(' ').next().unwrap_or("").parse::<u32>().expect("a number first");
    let of = printed.map(|text| text.lines().map(number).collect::<Vec<_>>());
    assert!(of.iter().all(|numbers| !numbers.is_empty()), "both print some: {of:?}");
    let mut all = of.concat();
    all.sort_unstable();
    assert_eq!(all, (1..=30).collect::<Vec<_>>(), "each once");
    let said = run(look);
    assert!(said.contains("stable, 2 members"), "{said}");
}

#[test]
fn the_command_line_ends_with_the_codes_it_promises() {
    let broker = Fixture::new().broker();
    broker.ok("topic create t");
    broker.fails("topic create t", 1);
    broker.ok("topic create t --if-not-exists");
    broker.fails("topic describe nowhere", 1);
    // Done in part.
    broker.fails("topic delete t nowhere --yes", 4);
    broker.fails("topic frobnicate", 2);
    broker.input("x\n").fails("produce nowhere", 1);
    let output = broker.run("topic delete t");
    assert_ne!(output.code, 0, "without a terminal it needs --yes: {output:?}");
    let offline = Cli::offline();
    let said = offline.fails("--timeout 1s topic list", 3);
    assert!(
        said.contains(offline.addresses()) && said.trim_end().lines().count() == 1,
        "one line that names it: {said}"
    );
}

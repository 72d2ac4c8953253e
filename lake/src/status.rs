//! The command `status`: the size, errors and lag of tables, and queries that read them.

use std::io::{ErrorKind, Write};

use caudal_client::{Admin, Isolation};
use caudal_lake_table::{CatalogOptions, Lake, Version, errors_table};
use chrono::{DateTime, SecondsFormat};
use indicatif::{HumanBytes, HumanCount};
use serde::Serialize;
use serde_json::json;

use crate::args::{Format, Global, StatusArgs};
use crate::caveats::Caveats;
use crate::connection;
use crate::failure::{Failure, PARTLY_DONE, one_line};
use crate::settings::Settings;

#[derive(Debug, Serialize)]
struct TableStatus {
    table: String,
    topic: String,
    group: String,
    location: String,
    /// The URL of the REST catalog.
    catalog: Option<String>,
    partitioning: Vec<String>,
    rows: u64,
    /// The rows of the error table.
    errors: u64,
    /// Offsets that are in the topic but not yet in the table. `None` if that is not known.
    lag: Option<u64>,
    data_files: u64,
    delete_files: u64,
    bytes: u64,
    last_commit: Option<String>,
    gaps: Vec<String>,
    #[serde(flatten)]
    caveats: Caveats,
    queries: Queries,
}

#[derive(Debug, Serialize)]
struct Queries {
    duckdb: String,
    pyiceberg: String,
    spark: String,
}

impl Queries {
    /// For engines in which the catalog is configured as `lake`. The names contain no quotes.
    fn in_catalog(CatalogOptions { namespace, .. }: &CatalogOptions, table: &str) -> Queries {
        let levels: Vec<&str> = namespace.split('.').chain([table]).collect();
        Queries {
            duckdb: format!(r#"SELECT * FROM lake."{namespace}"."{table}";"#),
            pyiceberg: format!(
                r#"load_catalog("lake").load_table(("{}")).scan().to_arrow()"#,
                levels.join(r#"", ""#)
            ),
            spark: format!(r#"spark.table("lake.`{}`")"#, levels.join("`.`")),
        }
    }

    fn new(location: &str) -> Queries {
        // A JSON string is also a string in Python and in Scala.
        let quoted = json!(location);
        Queries {
            duckdb: format!("SELECT * FROM iceberg_scan('{}');", location.replace('\'', "''")),
            pyiceberg: format!("StaticTable.from_metadata({quoted}).scan().to_arrow()"),
            spark: format!("spark.read.format(\"iceberg\").load({quoted})"),
        }
    }
}

/// Prints what can be determined, and then fails if anything is missing.
pub(crate) async fn show(global: &Global, args: StatusArgs) -> Result<(), Failure> {
    let settings = Settings::new(&args.selection)?;
    let (lake, selected) = (&settings.lake, settings.table_names());
    let names = if selected.is_empty() { lake.tables().await? } else { selected.clone() };
    let (mut found, mut problems) = (Vec::new(), Vec::new());
    for name in names {
        match describe(lake, &name).await {
            Ok(Some(table)) => found.push(table),
            Ok(None) if selected.is_empty() => {}
            Ok(None) => problems.push(format!("{} has no table for {name:?}", lake.url())),
            Err(failure) => problems.push(failure.about(&name).message),
        }
    }
    if found.is_empty() {
        let option = if lake.catalog().is_some() { "--namespace" } else { "--to" };
        let hint =
            format!("no tables in {}: pass {option}, or create one with `caudal-lake run TOPIC`", lake.url());
        return Err(Failure::failed(if problems.is_empty() { hint } else { problems.join("; ") }));
    }
    match connection::connect(global).await {
        Err(failure) => problems.push(failure.about("the lag is unknown").message),
        Ok(client) => {
            for (table, version) in &mut found {
                let lag = lag(&client.admin(), &table.topic, version).await;
                table.lag = lag.map_err(|failure| problems.push(failure.about(&table.table).message)).ok();
            }
        }
    }
    let tables: Vec<_> = found.into_iter().map(|(table, _)| table).collect();
    let output = if args.json || args.output == Format::Json {
        format!("{:#}\n", json!({"tables": tables}))
    } else {
        tables.iter().map(text).collect::<Vec<_>>().join("\n")
    };
    match std::io::stdout().write_all(output.as_bytes()) {
        Err(error) if error.kind() != ErrorKind::BrokenPipe => {
            Err(Failure::failed(error).about("cannot write to stdout"))
        }
        _ if problems.is_empty() => Ok(()),
        _ => Err(Failure::new(PARTLY_DONE, problems.join("; "))),
    }
}

/// `None` unless this is the table of a topic.
async fn describe(lake: &Lake, name: &str) -> Result<Option<(TableStatus, Version)>, Failure> {
    let Some(version) = lake.load(name).await? else { return Ok(None) };
    let Some(topic) = version.topic() else { return Ok(None) };
    let errors = lake.load(&errors_table(name)).await?;
    let (totals, location) = (version.totals(), version.metadata.location());
    let committed = version
        .metadata
        .current_snapshot()
        .and_then(|last| DateTime::from_timestamp_millis(last.timestamp_ms()));
    let status = TableStatus {
        table: name.to_owned(),
        topic: topic.to_owned(),
        group: version.group(),
        location: location.to_owned(),
        catalog: lake.catalog().map(|catalog| catalog.url.clone()),
        partitioning: version.partitioning(),
        rows: totals.rows,
        errors: errors.map_or(0, |errors| errors.totals().rows),
        lag: None,
        data_files: totals.data_files,
        delete_files: totals.delete_files,
        bytes: totals.bytes,
        last_commit: committed.map(|time| time.to_rfc3339_opts(SecondsFormat::Secs, true)),
        gaps: version.gaps(),
        caveats: Caveats::of(&version),
        queries: lake
            .catalog()
            .map_or_else(|| Queries::new(location), |catalog| Queries::in_catalog(catalog, name)),
    };
    Ok(Some((status, version)))
}

async fn lag(admin: &Admin, topic: &str, version: &Version) -> Result<u64, Failure> {
    let progress = version.progress()?;
    let mut partitions = Vec::new();
    for (_, description) in admin.describe_topics(&[topic]).await? {
        let description = description?;
        if description.id.to_string() != progress.topic_id {
            return Err(Failure::failed(format!(
                "topic {topic:?} was restored or created again, or belongs to another cluster; `caudal-lake run` checks \
                 whether it continues the table"
            )));
        }
        partitions.extend(description.partitions.iter().map(|partition| partition.partition));
    }
    let mut lag = 0;
    let from: Vec<_> = partitions.iter().map(|&partition| (partition, progress.offset(partition))).collect();
    for (_, records) in admin.count_records(topic, &from, Isolation::Committed).await? {
        lag += records?;
    }
    Ok(lag)
}

fn text(status: &TableStatus) -> String {
    let TableStatus { table, data_files, delete_files, queries, .. } = status;
    let errors = match status.errors {
        0 => "0".to_owned(),
        count => format!("{}, in the table {}", HumanCount(count), errors_table(table)),
    };
    let facts = [
        ("topic", status.topic.clone()),
        ("group", status.group.clone()),
        ("rows", HumanCount(status.rows).to_string()),
        ("errors", errors),
        ("lag", status.lag.map_or_else(|| "unknown".to_owned(), |lag| HumanCount(lag).to_string())),
        ("files", format!("{data_files} data, {delete_files} delete, {}", HumanBytes(status.bytes))),
        (
            "partitioning",
            if status.partitioning.is_empty() { "none".to_owned() } else { status.partitioning.join(", ") },
        ),
        ("last commit", status.last_commit.as_deref().unwrap_or("never").to_owned()),
    ];
    let facts = facts.into_iter().chain(status.catalog.clone().map(|url| ("catalog", url)));
    let uncounted = "values that are only in _rest have not been counted; the next run counts them";
    let uncounted = status.caveats.only_in_rest.is_none().then(|| uncounted.to_owned());
    let warnings = status.caveats.lines().into_iter().chain(uncounted).map(|line| ("warning", line));
    let gaps = status.gaps.iter().map(|gap| ("gap", gap.clone()));
    let queries = [("DuckDB", &queries.duckdb), ("PyIceberg", &queries.pyiceberg), ("Spark", &queries.spark)];
    let lines =
        facts.chain(gaps).chain(warnings).chain(queries.map(|(engine, query)| (engine, query.clone())));
    lines.fold(format!("{table}\n"), |text, (label, value)| {
        format!("{text}  {label:<13}{}\n", one_line(&value))
    })
}

#[test]
fn a_location_stays_a_string_in_every_query() {
    let queries = Queries::new(r#"/o'brien/"a"\b"#);
    assert_eq!(queries.duckdb, r#"SELECT * FROM iceberg_scan('/o''brien/"a"\b');"#);
    assert_eq!(queries.spark, r#"spark.read.format("iceberg").load("/o'brien/\"a\"\\b")"#);
}

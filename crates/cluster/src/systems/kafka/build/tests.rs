use std::io::Write as _;

use super::*;

const BROKER: &str = "kafka_2.13-4.5.0-SNAPSHOT.jar";
const CLIENTS: &str = "kafka-clients-4.5.0-SNAPSHOT.jar";
const SCALA: &str = "scala-library-2.13.18.jar";
const PLUGIN: &str = "kafka-storage-4.5.0-SNAPSHOT-test-fixtures.jar";

/// Creates empty files, given as a directory and its names.
fn tree(files: &[(&str, &[&str])]) -> tempfile::TempDir {
    let root = tempfile::tempdir().unwrap();
    for (dir, names) in files {
        fs::create_dir_all(root.path().join(dir)).unwrap();
        names.iter().for_each(|name| fs::write(root.path().join(dir).join(name), "").unwrap());
    }
    root
}

fn names(jars: &[PathBuf]) -> Vec<&str> {
    jars.iter().map(|jar| name_of(jar)).collect()
}

#[test]
fn distribution_is_found_from_its_root_its_jars_and_the_directory_above() {
    for libs in ["kafka/libs", "kafka/share/java/kafka"] {
        let root = tree(&[(libs, &[BROKER, CLIENTS, "kafka_2.13-4.5.0-SNAPSHOT-test.jar"])]);
        let libs = root.path().join(libs).canonicalize().unwrap();
        for path in [root.path(), &root.path().join("kafka"), &libs] {
            let expected = KafkaBuild { libs: libs.clone(), version: "4.5.0-SNAPSHOT".into() };
            assert_eq!(KafkaBuild::locate(path), Ok(expected), "{}", path.display());
        }
    }
}

#[test]
fn checkout_has_each_jar_once_and_keeps_its_test_jars_off_the_class_path() {
    let root = tree(&[
        ("core/build/libs", &[BROKER, "kafka_2.13-4.5.0-SNAPSHOT-sources.jar"]),
        ("core/build/dependant-libs-2.13.18", &[SCALA]),
        ("clients/build/libs", &[CLIENTS]),
        ("tools/build/dependant-libs-2.13.18", &[SCALA]),
        ("storage/build/libs", &[PLUGIN]),
    ]);
    for named in ["", "core", "core/build", "core/build/libs"] {
        let path = root.path().join(named);
        assert_eq!(checkout_of(&path).unwrap(), root.path(), "{named}");
    }
    let home = tempfile::tempdir().unwrap();
    for jar in checkout_jars(root.path()).unwrap() {
        add_jar(home.path(), name_of(&jar), &mut io::empty()).unwrap();
    }
    let build = KafkaBuild::locate(home.path()).unwrap();
    assert_eq!(names(&build.jars()), [CLIENTS, BROKER, SCALA]);
    assert_eq!(names(&build.storage_test_jars()), [PLUGIN]);
    assert_eq!((build.check_complete(), build.files_to_copy().len()), (Ok(()), 4));
}

#[test]
fn archive_gives_only_its_jars_and_a_cut_one_is_rejected() {
    let source = tree(&[("kafka/libs", &[BROKER, "._a.jar"]), ("kafka/bin", &["other.jar"])]);
    let mut tar =
        tar::Builder::new(flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::none()));
    tar.append_dir_all(".", source.path()).unwrap();
    let bytes = tar.into_inner().unwrap().finish().unwrap();
    let (home, file) = (tempfile::tempdir().unwrap(), source.path().join("kafka.tgz"));
    fs::write(&file, &bytes).unwrap();
    unpack(&file, home.path()).unwrap();
    assert_eq!(names(&jars_in(&home.path().join("libs"))), [BROKER]);
    fs::write(&file, &bytes[..700]).unwrap();
    assert!(unpack(&file, home.path()).unwrap_err().contains("cannot read it as a .tgz"));
}

#[test]
fn what_is_missing_or_ambiguous_is_named() {
    type Dirs<'a> = &'a [(&'a str, &'a [&'a str])];
    let cases: [(Dirs<'_>, &str); 5] = [
        (&[("libs", &[CLIENTS])], "kafka_2.13-*.jar"),
        (&[("core/src", &[]), ("", &["gradlew"])], "run `./gradlew jar`"),
        (
            &[("libs", &[BROKER, "kafka_2.13-4.4.0.jar"])],
            "several broker jars (4.4.0, 4.5.0-SNAPSHOT)",
        ),
        (&[("a/libs", &[BROKER]), ("b/libs", &[BROKER])], "2 distributions"),
        (&[("libs", &[BROKER, CLIENTS])], "no scala-library jar"),
    ];
    for (files, expected) in cases {
        let root = tree(files);
        let error = KafkaBuild::locate(root.path()).and_then(|it| it.check_complete()).unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn commit_is_read_from_the_client_jar_unless_gradle_did_not_know_it() {
    for (id, expected) in [("0123456789abcdef", true), ("unknown", false), ("$(reboot)", false)] {
        let root = tree(&[("libs", &[BROKER])]);
        let mut jar =
            zip::ZipWriter::new(File::create(root.path().join("libs").join(CLIENTS)).unwrap());
        jar.start_file("kafka/kafka-version.properties", zip::write::SimpleFileOptions::default())
            .unwrap();
        write!(jar, "commitId={id}\r\nversion=4.5.0-SNAPSHOT\r\n").unwrap();
        jar.finish().unwrap();
        let commit = KafkaBuild::locate(root.path()).unwrap().commit();
        assert_eq!(commit.as_deref(), expected.then_some(id));
    }
}

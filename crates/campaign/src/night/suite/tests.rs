use super::*;

fn names(text: &str) -> Vec<String> {
    cases(text, &[]).unwrap().into_iter().map(|case| case.info.name).collect()
}

#[test]
fn exclusion_with_an_unknown_name_is_rejected() {
    let suite = "systems=['highwater']\nfaults={a='',b=''}\n[[without]]\n";
    assert_eq!(names(&format!("{suite}faults='b'")), ["highwater a"]);
    for axis in ["systems", "workloads", "faults", "settings"] {
        let error = cases(&format!("{suite}{axis}='B'"), &[]).unwrap_err();
        assert!(error.message.contains("`B`"), "{error}");
    }
}

#[test]
fn built_in_suite_expands_to_valid_cases() {
    let cases = cases(&built_in(), &[]).unwrap();
    assert!(cases.iter().any(|case| case.name() == "highwater drawn"));
    assert!(cases.iter().any(|case| case.name() == "kafka extra power"));
    assert!(!cases.iter().any(|case| case.name() == "kafka groups power"));
    assert!(cases.iter().filter(|case| case.kind == Kind::Scenario).count() > 80);
    for case in cases.iter().filter(|case| case.kind == Kind::Test) {
        let plan = resolve(&[&case.flags.as_ref().unwrap().patch]).unwrap();
        assert_eq!(plan.is_steered(), case.name().ends_with(" steered"), "{}", case.name());
        assert_eq!(case.is_steered, plan.is_steered(), "{}", case.name());
    }
    let info = |name: &str| &cases.iter().find(|case| case.name() == name).unwrap().info;
    for name in ["kafka drawn", "highwater power", "highwater scenario disk-full"] {
        assert!(info(name).optional, "{name}");
    }
    assert!(!info("highwater drawn").optional && !info("highwater scenario calm").optional);
    assert!(info("kafka scenario small-segments").unsupported.is_some());
}

#[test]
fn steered_case_completes_its_cycle_unless_it_has_a_time_limit_or_too_little_budget() {
    for (faults, minutes, expected) in [
        ("a=''", 8, true),
        ("a=''", 7, false),
        ("a='', b='--rate 100'", 15, false),
        ("a='--time-limit 2m'", 60, false),
    ] {
        let text = format!("systems=['kafka']\nfaults={{{faults}}}");
        let case =
            &Suite::parse_within(&text, &[], Duration::from_secs(60 * minutes)).unwrap().cases[0];
        let plan = resolve(&[&case.flags.as_ref().unwrap().patch]).unwrap();
        assert_eq!(plan.completes_cycle(), expected, "{faults} in {minutes} min");
    }
}

#[test]
fn scenario_file_is_added_to_all_built_in_scenarios() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("mine.toml").display().to_string();
    std::fs::write(&path, scenario::source_of("calm").unwrap()).unwrap();
    let names = names(&format!("systems=['highwater']\nscenarios=['all','calm','{path}']"));
    assert_eq!(names.iter().filter(|name| name.ends_with(" calm")).count(), 1);
    assert!(names.len() > 70 && names.contains(&format!("highwater scenario {path}")));
}

#[test]
fn exclusion_removes_scenarios_only_by_name_or_prerequisite() {
    let suite =
        "systems=['kafka']\nscenarios=['calm','disk-full']\nfaults.default=''\n[[without]]\n";
    assert_eq!(names(&format!("{suite}needs='root'")), ["kafka", "kafka scenario calm"]);
    assert_eq!(names(&format!("{suite}scenarios='all'")), ["kafka"]);
    assert_eq!(names(&format!("{suite}systems='kafka'")).len(), 2);
}

#[test]
fn bug_case_passes_system_config_to_prove() {
    let cases = cases("systems=[]\nbugs=['r19-no-min-isr']", &["a=b".to_owned()]).unwrap();
    assert!(cases[0].command(7).contains(" --system-config=a=b"), "{}", cases[0].command(7));
}

#[test]
fn matrix_expands_to_all_combinations_except_excluded_ones() {
    let text = r#"
        systems = ["highwater", "kafka:4.1.1"]
        [workloads]
        default = ""
        big = "--value-bytes 1000"
        [faults]
        kill = ["--nemesis", "kill"]
        [[without]]
        systems = "kafka:4.1.1"
        workloads = "big"
    "#;
    assert_eq!(names(text), ["highwater big kill", "highwater kill", "kafka:4.1.1 kill"]);
}

#[test]
fn quoted_flag_is_one_argument() {
    let text = "systems='highwater'\nfaults.a=\"--nemesis-script '1s stop n2 as f; 2s heal f'\"";
    assert_eq!(cases(text, &[]).unwrap()[0].words.last().unwrap(), "1s stop n2 as f; 2s heal f");
}

#[test]
fn suite_of_scenarios_has_a_random_run_only_if_it_describes_one() {
    let suite = "systems='highwater'\nscenarios='cal*'\n";
    for more in ["", "[faults]", "flags='--ready-limit 9s'", "[[without]]\nfaults='default'"] {
        assert_eq!(names(&format!("{suite}{more}")), ["highwater scenario calm"], "{more}");
        assert_eq!(
            Suite::parse(&format!("{suite}{more}"), &[]).unwrap().omitted.unwrap(),
            NO_MATRIX
        );
    }
    for more in ["faults.default=''", "flags='--rate 9'", "experiments=true"] {
        assert_eq!(names(&format!("{suite}{more}"))[0], "highwater", "{more}");
    }
}

#[test]
fn case_command_is_shell_quoted() {
    let text = r#"
        systems = ["highwater"]
        [settings]
        fast = ["--slo", "send p99 < 250ms"]
    "#;
    let cases = cases(text, &["log.durability=fsync".to_owned()]).unwrap();
    let command = cases[0].command(7);
    assert!(command.starts_with("highwater test --system=highwater --time-limit=15s"));
    assert!(
        command.ends_with("--slo 'send p99 < 250ms' --system-config=log.durability=fsync --seed=7"),
        "{command}"
    );
}

#[test]
fn case_runs_the_plan_of_the_command_that_it_reports() {
    let text = "systems=['kafka']\nflags='--swarm --time-limit 9s --topic-config flush.ms=7 -v'";
    let case = cases(text, &["num.io.threads=3".to_owned()]).unwrap().remove(0);
    let job = case.flags.as_ref().unwrap().job(7, "run".into(), Timeout::expecting(0));
    let reported = JobTemplate::read(&case.words(7)[1..]).unwrap().patch;
    assert_eq!(resolve(&[&job.patch.unwrap()]).unwrap(), resolve(&[&reported]).unwrap());
    assert_eq!(job.args, ["test", "--verbose"]);
}

#[test]
fn scenario_case_passes_its_options_only_in_the_plan() {
    let text = "systems=['highwater']\nscenarios=['calm']";
    let case = cases(text, &["num.io.threads=3".to_owned()]).unwrap().pop().unwrap();
    let job = case.flags.unwrap().job(7, "run".into(), Timeout::expecting(0));
    let plans = crate::runner::resolve_plans(&job.patch.unwrap(), &job.scenarios).unwrap();
    assert_eq!(job.args, ["scenario", "run"]);
    assert_eq!((&plans[0]["name"], &plans[0]["plan"]["seed"]), (&"calm".into(), &7.into()));
    assert_eq!(plans[0]["plan"]["cluster"]["system_config"]["num.io.threads"], "3");
}

#[test]
fn invalid_suite_is_rejected_before_any_run() {
    for (text, expected) in [
        ("systems = []", "nothing to run"),
        ("systems='kafka'\nbudget='1h'", "use `highwater nightly --budget`"),
        ("systems='kafka'\nfaults.a=\"--slo 'send\"", "unclosed quote"),
        ("systems='kafka'\nscenarios='nothing-*'", "no scenario matches `nothing-*`"),
        (
            "systems=['highwater']\nflags='--kafka-home k'",
            "no test case runs the build of --kafka-home",
        ),
        (
            "systems=['kafka']\nscenarios=['calm']\nflags='--program /bin/sh'\n[[without]]\nfaults='default'",
            "--program",
        ),
        ("systems=[]\nbugs=['r19-no-minisr']", "did you mean `r19-no-min-isr`"),
        ("systems=['kafka']\n[[optional]]\nscenarios='calm'", "has no scenarios"),
        ("systems=['kafka']\n[[optional]]\nneeds='rot'", "`root`"),
        ("systems=['kafka:4.1.1']\n[[without]]\nsystems='kafka:4.11'", "`kafka:4.1.1`"),
        ("systems=['kafka']\nflags='--print-plan'", "cannot be used in a suite"),
        ("systems=['kafka']\nflags='--producer-config sasl.password=x'", "remove the credential"),
        (
            "systems=['kafka']\nsettings.a='--broker-config=a.token=x'",
            "credential a.token=[hidden]",
        ),
        ("systems = [\"redpanda\"]", "unknown system `redpanda`"),
        ("systems = [\"highwater\"]\n[faults]\nx = \"--nemesis jump\"", "highwater x:"),
        ("systems = [\"highwater\"]\n[fault]\nx = \"\"", "fault"),
        ("systems = [\"highwater\"]\nscenarios = [\"nope\"]", "nope"),
    ] {
        let error = cases(text, &[]).unwrap_err().to_string();
        assert!(error.contains(expected), "{text}: {error}");
    }
}

#[test]
fn client_flag_also_applies_to_scenarios() {
    for flags in ["'--client exec:x'", "['--client=exec:x']"] {
        let suite = format!("systems=['highwater']\nscenarios=['calm']\nflags={flags}");
        let scenario = cases(&suite, &[]).unwrap().pop().unwrap();
        assert_eq!(scenario.kind, Kind::Scenario);
        assert_eq!(scenario.words.last().unwrap(), "--client=exec:x");
    }
}

#[test]
fn scenario_that_the_system_cannot_run_is_unsupported() {
    for (manifest, scenario, expected) in [
        ("max-brokers = 1", "zombie-leader", "it needs 3 brokers"),
        ("first-id = 0", "simultaneous-expiries", "needs node IDs that start at 1"),
    ] {
        let dir = tempfile::tempdir().unwrap();
        let manifest = format!(
            "program = 'sh'\nargs = ['{{{{properties}}}}']\ncapabilities = ['replica-probes']\n{manifest}"
        );
        std::fs::write(dir.path().join("system.toml"), manifest).unwrap();
        let suite = format!("systems = ['{}']\nscenarios = ['{scenario}']", dir.path().display());
        let info = cases(&suite, &[]).unwrap().pop().unwrap().info;
        assert!(info.optional && info.unsupported.as_ref().unwrap().contains(expected), "{info:?}");
    }
}

#[test]
fn single_broker_with_probes_owes_no_share_of_the_risky_states() {
    for (capabilities, expected) in [("'replica-probes'", false), ("", true)] {
        let dir = tempfile::tempdir().unwrap();
        let manifest = format!(
            "program = 'sh'\nargs = ['{{{{properties}}}}']\ncapabilities = [{capabilities}]\nmax-brokers = 1"
        );
        std::fs::write(dir.path().join("system.toml"), manifest).unwrap();
        let suite = format!("systems = ['{}']\nfaults.default = ''", dir.path().display());
        let case = cases(&suite, &[]).unwrap().pop().unwrap();
        assert!(resolve(&[&case.flags.unwrap().patch]).unwrap().is_steered());
        assert_eq!(case.is_steered, expected, "{capabilities}");
    }
}

#[test]
fn every_case_and_its_command_get_the_software_of_the_suite() {
    for (system, flags) in [
        ("highwater", "--program /bin/sh --ready-limit=7s"),
        ("kafka", "--stock-jvm --kafka-home=/opt/kafka"),
        ("kafka", "--backend docker --kafka-image team/kafka"),
    ] {
        let text = format!(
            "systems=['{system}']\nscenarios=['calm']\nexperiments=true\nflags='{flags} --rate 9'"
        );
        let Suite { cases, omitted, .. } = Suite::parse(&text, &[]).unwrap();
        let software =
            |patch: PlanPatch| patch.filtered(|name, _| software::OPTIONS.contains(&name));
        let expected = JobTemplate::read(&flags.split(' ').collect::<Vec<_>>()).unwrap().patch;
        assert_eq!(cases.len(), 3);
        for TestCase { flags, words, .. } in cases {
            let start = words.iter().position(|word| word.starts_with("--system")).unwrap();
            assert_eq!(software(JobTemplate::read(&words[start..]).unwrap().patch), expected);
            assert_eq!(software(flags.unwrap().patch), expected);
        }
        assert_eq!(omitted.unwrap(), "--rate in scenarios and rounds, which use their own options");
    }
}

#[test]
fn alias_of_a_flag_counts_as_that_flag() {
    let text = "systems=['highwater']\nscenarios=['lost-answers']\n\
                flags='--duration 20s --startup-timeout 9s'";
    let commands: Vec<_> = cases(text, &[]).unwrap().iter().map(|case| case.command(7)).collect();
    assert!(!commands[0].contains("--time-limit"), "{commands:?}");
    assert!(commands[1].contains("--ready-limit=9s"), "{commands:?}");
}

#[test]
fn generated_suite_requires_the_cases_of_an_own_build_of_kafka() {
    let home = tempfile::tempdir().unwrap();
    std::fs::create_dir(home.path().join("libs")).unwrap();
    std::fs::write(home.path().join("libs/kafka_2.13-4.5.0-SNAPSHOT.jar"), "").unwrap();
    let systems = format!("systems = ['kafka', 'kafka@{}']", home.path().display());
    let suite = generated(Path::new("known-issues.toml"))
        .replace(r#"systems = ["highwater", "kafka"]"#, &systems)
        .replace(r#"["all"]"#, "'calm'");
    let cases = cases(&suite, &[]).unwrap();
    let steered =
        cases.iter().filter(|case| case.name() == format!("{} targeted", case.info.system));
    assert_eq!(steered.map(|case| case.info.optional).collect::<Vec<_>>(), [true, false]);
}

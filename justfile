# Common development tasks. Run `just` to list them.

_default:
    @just --list --unsorted

# one checker's cases, or all
cases name="":
    cargo test --test cases {{name}}

# tests of one part of the broker, as in `just broker log::`
broker part="":
    cargo test -p highwater-broker --lib {{part}}

# end-to-end cases whose name contains NAME
e2e name:
    cargo test --test e2e {{name}}

# one scenario against the current build
play name *flags:
    cargo run -- scenario run {{name}} {{flags}}

# all of CI, or some of its steps by name, as in `just ci changed`
ci *steps:
    .ci/run {{steps}}

# measure the published claims and regenerate docs/data, as in `just evidence 'findings/*'`
[positional-arguments]
evidence *arguments:
    @python3 -B .ci/evidence "$@"

# Any base with `sh` and `env` works. `highwater image build` creates this one.
FROM highwater-base:bookworm
COPY kfake-server /usr/local/bin/

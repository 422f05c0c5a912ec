apiVersion: v2
name: slipring
description: A self-hosted, replicated database that speaks the DynamoDB API
version: 0.0.0 # scripts/package sets the version of Cargo.toml

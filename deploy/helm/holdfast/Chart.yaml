apiVersion: v2
name: holdfast
description: A Holdfast cluster with TLS, runners for deployed apps, the console and backups
type: application
version: 0.9.0
appVersion: 0.9.0
kubeVersion: ">=1.30.0-0"
keywords: [database, raft, workflows, durable-execution, serverless]
annotations:
  artifacthub.io/license: Apache-2.0

// Assigns test files to tiers. Each tier includes the ones before it; CONTRIBUTING.md says when to run which.
// An entry is a file or a folder. A test file that no list mentions belongs to the default tier.

export const TIERS = ['unit', 'default', 'all', 'full']

/** Tests of pure modules, and the checks of the project's conventions. */
export const UNIT = [
  'test/app/entity',
  'test/common/access',
  'test/common/base',
  'test/common/range',
  'test/conventions',
  'test/store/kv',
  'test/store/placement',
  'test/store/raft',
]

/** Tests that run only in the tiers `all` and `full`. */
export const SLOW = [
  // These need root, or programs other than Node.
  'jepsen-like-tests/test',
  'test/app/console/console.test.ts',
  'test/app/http/nginx.test.ts',
  'test/mutants/compilation.test.ts',
  'test/deploy',
  'test/common/process/kill-process.test.ts',
  'test/server/python.test.ts',

  // These start processes or real clusters, and so wait for real elections and timeouts.
  'test/app/isolated-tasks.test.ts',
  'test/app/processes.test.ts',
  'test/app/runner/processes.test.ts',
  'test/cli/backup-process.test.ts',
  'test/cli/dev-process.test.ts',
  'test/cli/lock-process.test.ts',
  'test/cli/placement.test.ts',
  'test/cli/recover-process.test.ts',
  'test/cli/serverless-process.test.ts',
  'test/cli/start-process.test.ts',
  'test/common/security',
  'test/conventions/module-systems.test.ts',
  'test/examples/cards-start.test.ts',
  'test/examples/examples.test.ts',
  'test/examples/serverless.test.ts',
  'test/examples/shop-start.test.ts',
  'test/server/arguments.test.ts',
  'test/server/backup/old-clients.test.ts',
  'test/server/backup/unsupported.test.ts',
  'test/server/copies.test.ts',
  'test/server/drain.test.ts',
  'test/server/forwarding.test.ts',
  'test/server/large-reads.test.ts',
  'test/server/hostile.test.ts',
  'test/server/init.test.ts',
  'test/server/joining.test.ts',
  'test/server/logs.test.ts',
  'test/server/lost-state.test.ts',
  'test/server/lost-votes.test.ts',
  'test/server/restart.test.ts',
  'test/server/rolling-upgrade.test.ts',

  // These simulate large bursts, long periods or many seeds.
  'test/app/host/deployment.test.ts',
  'test/app/host/directory.test.ts',
  'test/app/host/messages.test.ts',
  'test/app/runner/placement.test.ts',
  'test/app/runner/uptime.test.ts',
  'test/app/workflow/bulk.test.ts',
  'test/app/workflow/children.test.ts',
  'test/cli/workflows.test.ts',
  'test/app/workflow/flux/flux.test.ts',
  'test/app/workflow/isolation.test.ts',
  'test/examples/cards-faults.test.ts',
  'test/examples/shop-faults.test.ts',
  'test/sim/client/transactions.test.ts',
  'test/sim/ranges/consistency-checks.test.ts',
  'test/sim/ranges/skipped-split.test.ts',
  'test/sim/replication/replacement.test.ts',
  'test/sim/replication/throttled-snapshots.test.ts',
  'test/server/disk-space.test.ts',
  'test/store/raft/schedule.test.ts',

  // These run the compiler, search exhaustively, or test the simulator itself.
  'test/conventions/docstring-examples.test.ts',
  'test/sim/fault-plans/directed-scenarios.test.ts',
  'test/sim/fault-plans/plan-coverage.test.ts',
  'test/sim/fault-plans/single-faults.test.ts',
  'test/testing/simulator/linearizability.test.ts',
  'test/sim/fault-plans/random-seeds.test.ts',
  'test/sim/disk-faults/disk-reserve.test.ts',
  'test/sim/disk-faults/leveldb-safeguards.test.ts',
  'test/store/raft/quiescence/quiescence.test.ts',
  'test/store/storage/leveldb-files.test.ts',
  'test/testing/simulator/shrink.test.ts',
]

/** Tests that leave no global state behind, so that many files can share one warmed-up process. */
export const SHARED_PROCESS = [
  ...UNIT,
  'test/app/host',
  'test/app/workflow',
  'test/client',
  'test/sim',
  'test/store/replicas',
  'test/testing',
]

import type { SuiteName } from '../sim/entities/seeds.js'

/**
 * A test file that may detect mutants. Tests written for one known bug are not listed, because detecting that bug says
 * nothing about how well the tests find unknown ones.
 */
export interface Suite {
  /** The path of the source file, relative to the repository root. */
  readonly file: string
  /** The titles of the tests to run. By default, all tests in the file run. */
  readonly tests?: readonly string[]
}

/** Tests that drive a simulated cluster into a specific situation. */
export const scenarios: readonly Suite[] = [
  { file: 'test/sim/recovery/incremental-backup.test.ts' },
  { file: 'test/sim/recovery/backup.slow.test.ts' },
  { file: 'test/sim/client/watch.test.ts' },
  { file: 'test/sim/client/idle-watches.slow.test.ts' },
  { file: 'test/sim/client/spans.test.ts' },
  { file: 'test/sim/client/transactions.slow.test.ts' },
  { file: 'test/sim/client/basics.test.ts' },
  { file: 'test/sim/ranges/gc.test.ts' },
  { file: 'test/sim/disk-faults/cloned-disk.test.ts' },
  { file: 'test/sim/disk-faults/corrupt-or-full.test.ts' },
  { file: 'test/sim/disk-faults/disk-reserve.slow.test.ts' },
  { file: 'test/sim/disk-faults/divergence.test.ts' },
  { file: 'test/sim/replication/rolling-restart.slow.test.ts' },
  { file: 'test/sim/fault-plans/single-faults.full.test.ts' },
  { file: 'test/sim/ranges/key-groups.test.ts' },
  { file: 'test/sim/client/long-scan.full.test.ts' },
  { file: 'test/sim/disk-faults/rolled-back-disk.test.ts' },
  { file: 'test/sim/disk-faults/single-replica.test.ts' },
  { file: 'test/sim/replication/joining.test.ts' },
  { file: 'test/sim/replication/placement.slow.test.ts' },
  { file: 'test/sim/replication/leader-preference.slow.test.ts' },
  { file: 'test/sim/recovery/lost-majority.slow.test.ts' },
  { file: 'test/sim/replication/replacement.slow.test.ts' },
  { file: 'test/sim/ranges/splits.test.ts' },
  { file: 'test/sim/ranges/quiescence.slow.test.ts' },
  { file: 'test/sim/client/unknown-outcome.test.ts' },
  { file: 'test/sim/client/write-fences.test.ts' },
  { file: 'test/sim/client/weak-reads.test.ts' },
  { file: 'test/sim/ranges/split-durability.slow.test.ts' },
  { file: 'test/sim/ranges/merges.slow.test.ts' },
  { file: 'test/sim/recovery/interrupted-merge.slow.test.ts' },
  { file: 'test/store/replicas/merges.test.ts' },
  { file: 'test/store/replicas/dropped-tombstones.test.ts' },
  { file: 'test/store/storage/wal/merges.test.ts' },
  { file: 'test/sim/ranges/merge-rounds.slow.test.ts' },
  { file: 'test/sim/ranges/merge-leftovers.test.ts' },
  { file: 'test/sim/ranges/merge-successors.slow.test.ts' },
  { file: 'test/client/change-merger.test.ts' },
]

/** For the mutants of a simulation other than the store's, the tests of situations that its seeds rarely or never reach. */
export const scenariosBySimulation: Partial<Record<SuiteName, readonly Suite[]>> = {
  transactions: [
    { file: 'test/store/replicas/transactions.test.ts' },
    { file: 'test/client/two-phase-commit.test.ts' },
    { file: 'test/server/transactions-guard.test.ts' },
    { file: 'test/sim/transactions/protocol.test.ts' },
    { file: 'test/sim/ranges/merges.slow.test.ts' },
    { file: 'test/sim/transactions/faults-and-limits.test.ts' },
    { file: 'test/sim/client/spans.test.ts' },
    { file: 'test/sim/client/transactions.slow.test.ts' },
    { file: 'test/sim/client/long-transactions.slow.test.ts' },
    { file: 'test/sim/client/write-fences.test.ts' },
  ],
  workflows: [
    { file: 'test/app/runtime/graphs/large-values.test.ts' },
    { file: 'test/app/model/limit/limiter.test.ts' },
    { file: 'test/app/runtime/limits/limits.test.ts' },
    { file: 'test/app/runtime/limits/functions.slow.test.ts' },
    { file: 'test/app/runtime/limits/tasks.slow.test.ts' },
  ],
  functions: [
    { file: 'test/app/runtime/workflows/fencing.test.ts' },
    { file: 'test/app/runtime/workflows/signals.test.ts' },
    { file: 'test/app/runtime/workflows/failures.test.ts' },
    { file: 'test/app/runtime/workflows/changed-code.test.ts' },
    { file: 'test/app/runtime/workflows/recovery.slow.test.ts' },
    { file: 'test/app/runtime/workflows/cancel-race.test.ts' },
    { file: 'test/app/runtime/workflows/large-values.slow.test.ts' },
    { file: 'test/app/runtime/workflows/transactions.test.ts' },
    { file: 'test/app/runtime/workflows/transaction-faults.test.ts' },
  ],
  serverless: [
    { file: 'test/platform/deploy/assignment.test.ts' },
    { file: 'test/platform/deploy/operations.slow.test.ts', tests: ['a concurrent deploy'] },
    { file: 'test/platform/deploy/rollback.slow.test.ts' },
    { file: 'test/platform/deploy/rollout.slow.test.ts' },
  ],
  realtime: [
    { file: 'test/app/model/entity/patch.test.ts' },
    { file: 'test/app/runtime/entities/presence.slow.test.ts' },
    { file: 'test/app/http/socket/presence.test.ts' },
    { file: 'test/app/http/socket/commands.test.ts' },
    { file: 'test/app/http/socket/views.test.ts' },
    { file: 'test/app/runtime/entities/live.slow.test.ts' },
    { file: 'test/app/http/socket/live.test.ts' },
  ],
  ttl: [
    { file: 'test/sim/client/ttl.test.ts' },
    { file: 'test/sim/client/locks.test.ts' },
    { file: 'test/sim/client/fair-locks.slow.test.ts' },
    { file: 'test/sim/client/overdue-reads.slow.test.ts' },
    { file: 'test/sim/client/deadlines.test.ts' },
  ],
  buckets: [{ file: 'test/sim/client/buckets.test.ts' }],
  tables: [{ file: 'test/sim/client/tables.test.ts' }, { file: 'test/sim/client/unique-indexes.test.ts' }],
}

/** Randomised tests that compare the code with a simple model. */
export const properties: readonly Suite[] = [
  { file: 'test/common/base/key-group.test.ts' },
  { file: 'test/store/storage/empty-spans.slow.test.ts' },
  { file: 'test/store/raft/schedule.slow.test.ts' },
  { file: 'test/store/raft/quorum.test.ts' },
  { file: 'test/common/range/recovery.test.ts' },
  { file: 'test/client/schedules.property.test.ts' },
  { file: 'test/store/kv/state-machine.model.test.ts' },
  { file: 'test/store/kv/merge.model.test.ts' },
  { file: 'test/store/storage/wal/model.test.ts' },
  { file: 'test/store/storage/state-cache.test.ts' },
  { file: 'test/store/storage/state-churn.full.test.ts' },
]

/** Tests that try every possible position, for instance of a corrupt byte. */
export const exhaustive: readonly Suite[] = [
  { file: 'test/store/raft/quiescence/quiescence.full.test.ts' },
  {
    file: 'test/store/storage/wal/corruption.slow.test.ts',
    tests: [
      'loses at most the record that contains a flipped byte, and reports the loss',
      'never mistakes a flipped byte in the last batch for a torn write',
      'drops the whole last batch if any of its sectors was never written',
      'never drops a batch that has a successor, in the same segment or the next one, whichever sector it lost',
    ],
  },
  {
    file: 'test/store/storage/leveldb-files.slow.test.ts',
    tests: [
      'a single flipped bit in any file is corrected without data loss',
      'a corrupt table loses only the affected blocks, and the lost records are reported',
      'zeroed or misplaced blocks before the last sync are detected, and a single flipped bit is corrected',
      'a sync covers every log file: no finished write is lost, even if a memtable was just replaced',
    ],
  },
  {
    file: 'test/store/storage/gc.slow.test.ts',
    tests: ['never lets a power cut change what reads at or above the GC threshold see'],
  },
]

/** Programs with real processes, sockets and disks, and their arguments. Each takes minutes. */
export const blackBox: readonly (readonly string[])[] = [
  ['jepsen-like-tests/commands/powercut.js'],
  ['jepsen-like-tests/commands/jepsen.js', '--ci'],
]

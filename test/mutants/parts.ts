/**
 * A test file, and the relevant tests in it. Tests written for a single known case are left out, as they prove nothing
 * about other bugs.
 */
export interface Suite {
  /** Path of the compiled file, without `.test.js`. */
  readonly file: string
  /** Names of the tests. Default: all. */
  readonly tests?: readonly string[]
}

/** Tests that drive a simulated cluster into a certain situation. */
export const scenarios: readonly Suite[] = [
  { file: 'test/sim/backup' },
  { file: 'test/sim/changes' },
  { file: 'test/sim/cluster' },
  { file: 'test/sim/collection' },
  { file: 'test/sim/copies' },
  { file: 'test/sim/damage' },
  { file: 'test/sim/divergence' },
  { file: 'test/sim/drain' },
  { file: 'test/sim/faults' },
  { file: 'test/sim/groups' },
  { file: 'test/sim/long-scan' },
  { file: 'test/sim/old-copy' },
  { file: 'test/sim/one-node' },
  { file: 'test/sim/placement' },
  { file: 'test/sim/recovery' },
  { file: 'test/sim/replacement' },
  { file: 'test/sim/splits' },
  { file: 'test/sim/rest' },
  { file: 'test/sim/unknown-outcome' },
  { file: 'test/sim/weak-reads' },
  { file: 'test/sim/young-child' },
]

/** Random tests with a simple model. */
export const properties: readonly Suite[] = [
  { file: 'test/common/base/group' },
  { file: 'test/store/raft/schedule' },
  { file: 'test/store/raft/quorum' },
  { file: 'test/common/range/recovery' },
  { file: 'test/client/schedules.property' },
  { file: 'test/store/kv/machine.model' },
  { file: 'test/store/storage/log-model' },
  { file: 'test/store/storage/state-cache' },
  { file: 'test/store/storage/state-churn' },
]

/** Tests that try every possible position, for instance of a damaged byte. */
export const exhaustive: readonly Suite[] = [
  { file: 'test/store/raft/rest/rest' },
  {
    file: 'test/store/storage/log-damage',
    tests: [
      'reports for every flipped byte what is lost, which is at most the record with that byte',
      'reports every flipped byte of the last batch as damage, even if it is in the only segment',
      'drops the whole last batch if any of its sectors was never written',
      'never drops a batch that has a successor, in the same segment or the next one, whichever sector it lost',
    ],
  },
  {
    file: 'test/store/storage/leveldb-files',
    tests: [
      'a flipped bit in any of them costs nothing',
      'damage to a table costs only the affected blocks, and the lost records are reported',
      "a gap before the last sync is noticed, whether its bytes are zero or another batch's; a single flipped bit is corrected",
      'a sync covers every log file: no finished write is lost, even if a memtable was just replaced',
    ],
  },
  {
    file: 'test/store/storage/state-collect',
    tests: ['a power cut at any time restores nothing that a read above the floor could see'],
  },
]

/** Programs with real processes, sockets and disks, and their arguments. Each takes minutes. */
export const blackBox: readonly (readonly string[])[] = [
  ['jepsen-like-tests/commands/powercut.js'],
  ['jepsen-like-tests/commands/jepsen.js', '--ci'],
]

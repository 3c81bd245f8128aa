// Assigns test files to tiers. Each tier includes the ones before it; CONTRIBUTING.md says when to run which.
// Files named *.slow.test.ts run only in the tiers `all` and `full`, whichever folder they are in.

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

/** Tests that leave no global state behind, so that many files can share one warmed-up process. */
export const SHARED_PROCESS = [
  ...UNIT,
  'test/app/host',
  'test/app/workflow',
  'test/client',
  'test/histories',
  'test/sim',
  'test/store/replicas',
  'test/testing',
]

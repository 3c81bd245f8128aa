import { join } from 'node:path'
import { expect, it, vi } from 'vitest'
import { overBudget } from '../support/budget-reporter.js'
import { sweep } from '../support/sweep.js'
import { root } from './project.js'

it.each([
  [[], 'default', 'first'],
  [['--maxWorkers=1'], 'default', 'first'],
  [['slow'], 'slow', 'first'],
  [['slow', 'test/cli'], 'slow', 'first'],
  [['-t', 'a title'], 'default', 'all'],
  [['--coverage'], 'default', 'all'],
  [['test/cli'], 'all', 'all'],
  [['all'], 'all', 'all'],
  [['full', '--shard=1/8'], 'full', 'all'],
])('npm test with %j runs the tier %s, and of the cases of a sweep: %s', async (args, tier, sweeps) => {
  const { selectTests } = await import(join(root, 'tools/lib/tests.mjs'))
  expect(selectTests(args)).toMatchObject({ tier, sweeps })
})

it.each([
  ['first', [1]],
  ['all', [1, 2, 3]],
  [undefined, [1, 2, 3]],
])('with TEST_SWEEPS=%s, a sweep has the cases %j', (setting, expected) => {
  vi.stubEnv('TEST_SWEEPS', setting)
  const api = { each: (cases: readonly unknown[]) => cases }
  expect(sweep(api).each([1, 2, 3])).toEqual(expected)
})

it('lists the files that exceed the budget of their own tier', () => {
  const lines = overBudget([
    { path: 'a.slow.test.ts', seconds: 16 },
    { path: 'b.slow.test.ts', seconds: 14 },
    { path: 'c.test.ts', seconds: 14 },
    { path: 'd.test.ts', seconds: 1 },
  ])
  expect(lines).toEqual(['   16.0 s of 15 s  a.slow.test.ts', '   14.0 s of 2 s  c.test.ts'])
})

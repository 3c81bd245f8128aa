import { beforeAll, describe, expect, it } from 'vitest'
import type { Holdfast, ScanOptions } from '../../src/client/index.js'
import { simulate } from '../../src/testing/index.js'
import { Wallet } from '../app/runtime/workflows/fixtures.js'
import { CliHarness } from './harness.js'

/** Each of the first three days has this many commits. */
const DAILY = 400
const cluster = simulate({ seed: 1, nodes: 1, startAt: new Date('2026-03-01T12:00Z') })
const range = (first: number, last: number) => Array.from({ length: last - first + 1 }, (_, at) => first + at)

/** Counts the rows that a command asks the store for. */
function counting(db: Holdfast, count: (rows: number) => void): Holdfast {
  const [scan, get] = [db.scan.bind(db), db.get.bind(db)]
  return Object.assign(db, {
    scan(options: { limit?: number; start?: string[] }) {
      if (options.start?.[1] === 'ann') count(options.limit ?? Number.POSITIVE_INFINITY)
      return scan(options as ScanOptions)
    },
    get(...args: Parameters<Holdfast['get']>) {
      count(1)
      return get(...args)
    },
  })
}

async function history(flags: string) {
  const reads: number[] = []
  const cli = new CliHarness(async () => counting(cluster.client(), (rows) => void reads.push(rows)))
  const { json, err } = await cluster.run(() => cli.run(`entity history wallet/ann --json ${flags}`.trim().split(' ')))
  return {
    revisions: json.map((commit) => (commit as { revision: number }).revision),
    err,
    rowsRead: reads.reduce((a, b) => a + b),
  }
}

beforeAll(() =>
  cluster.run(async () => {
    const app = await cluster.host({ name: 'test', modules: [Wallet] })
    for (const _ of range(1, 3)) {
      await Promise.all(range(1, DAILY).map(() => app.entity(Wallet, 'ann').add(1)))
      await cluster.skip('1d')
    }
  }),
)

describe('entity history', () => {
  it.each([
    ['', range(1, 3 * DAILY)],
    ['--reverse', range(1, 3 * DAILY).reverse()],
    ['--limit 2', [1, 2]],
    ['--reverse --limit 2', [3 * DAILY, 3 * DAILY - 1]],
    ['--reverse --limit 2 --revision 7', [7, 6]],
    ['--since 2026-03-02', range(DAILY + 1, 3 * DAILY)],
    ['--since 2026-03-02 --limit 1', [DAILY + 1]],
    [`--since 2026-03-02 --reverse --revision ${DAILY + 2}`, [DAILY + 2, DAILY + 1]],
    ['--since 2026-03-02 --revision 7', []],
    ['--since 2026-01-01 --limit 1', [1]],
    ['--since 2026-03-04', []],
    ['--revision 99999 --reverse --limit 1', [3 * DAILY]],
  ])('selects the commits for "%s"', async (flags, expected) => {
    expect((await history(flags)).revisions).toEqual(expected)
  })

  it('says that there are more only if there are', async () => {
    expect((await history('--revision 3 --limit 2')).err).toContain('there are more than 2')
    expect((await history('--revision 3 --limit 3')).err).toBe('')
  })

  it.each(['--limit 3', '--reverse --limit 3', '--since 2026-03-02 --limit 3'])(
    'reads few rows for %s',
    async (flags) => {
      const { rowsRead: forLoading } = await history('--revision 0')
      expect((await history(flags)).rowsRead - forLoading).toSatisfy((rows: number) => rows > 0 && rows < 30)
    },
  )
})

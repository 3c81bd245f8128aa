import { setTimeout as sleep } from 'node:timers/promises'
import { describe, expect, it } from 'vitest'
import { HistoryRecorder } from '../clients/history.js'
import { findWorkloads } from '../runner/choices.js'
import { seeded } from '../runner/random.js'
import { BuggyTransactions, type TransactionBug } from './buggy-transactions.js'

const OK_MIN = 150

async function violations(name: string, bug: TransactionBug, seed: number): Promise<string> {
  const workload = findWorkloads(name)[0]!
  const history = new HistoryRecorder()
  const db = new BuggyTransactions(bug, workload.splitAt).asHoldfast()
  const running = await workload.start({ history, random: seeded(seed), connection: () => db, abortRatio: 0 })
  while (history.counts(name).ok < OK_MIN) await sleep(20)
  await running.stop()
  return (await running.check(db)).map(({ description }) => description).join('\n')
}

describe.concurrent('a workload of transactions', () => {
  it.each(['bank', 'list-append'])('%s finds no violation in a correct store', async (name) => {
    expect(await violations(name, 'none', 1)).toBe('')
  })

  it.each<[string, TransactionBug, RegExp]>([
    ['bank', 'torn commits', /saw a total/],
    ['bank', 'lost updates', /saw a total/],
    ['bank', 'read skew', /saw a total/],
    ['bank', 'torn reads', /a plain \w+ saw a total/],
    ['bank', 'one range', /no transaction committed across ranges/],
    ['list-append', 'torn commits', /lost write/],
    ['list-append', 'lost updates', /lost write|never existed/],
    ['list-append', 'write skew', /dependency cycle.*read-write/s],
    ['list-append', 'read skew', /dependency cycle.*read-write/s],
    ['list-append', 'stale gets', /dependency cycle.*real time/s],
    ['list-append', 'one range', /no transaction committed across ranges/],
  ])('%s detects %s', async (name, bug, expected) => {
    // Some bugs show only if the right transactions overlap, which is almost certain in this many runs.
    let found = ''
    for (let seed = 1; found === '' && seed <= 40; seed++) found = await violations(name, bug, seed)
    expect(found).toMatch(expected)
  })
})

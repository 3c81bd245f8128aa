// Watches across everything that rewrites the log of their entity.
import { describe, expect, it } from 'vitest'
import { readTail } from '../../../../src/app/runtime/base/log.js'
import { entityRestorerOf } from '../../../../src/app/runtime/host/app.js'
import { type Fixture, scenario, take } from '../entities/fixtures.js'
import { Book, LIMITS, RETENTION_MS } from './places.js'
import { MARKER, rowsWith } from './search.js'

const books = { modules: [Book], limits: LIMITS }
const erase = ({ app }: Fixture) => app.eraseHistory(Book, MARKER)
const expire = ({ cluster }: Fixture) => cluster.clock.sleep(2 * RETENTION_MS)
const remove = ({ app }: Fixture) => app.deleteEntity(Book, MARKER)
const failOver = ({ hosts }: Fixture) => hosts[0]!.restart()

/** Returns a function that waits a moment, and then returns what a watcher shows. */
function watchNames({ app, cluster }: Fixture): () => Promise<unknown> {
  let shown: unknown
  const follow = async () => {
    for await (const { value } of app.entity(Book, MARKER).watch('names')) shown = value
  }
  follow().catch((error) => {
    shown = error
  })
  return () => cluster.clock.sleep('3s').then(() => shown)
}

it.each<[string, ((fixture: Fixture) => Promise<unknown>)[], string[]]>([
  ['a purge', [remove, erase], []],
  ['a purge and a failover', [remove, erase, failOver], []],
  ['an erasure', [erase], ['a', 'b']],
  ['the retention', [expire, failOver], ['a', 'b']],
  ['the retention of a deleted entity', [remove, expire], []],
])('a watched view follows %s, a restore and the next command', (_, steps, expected) =>
  scenario(books, async (fixture) => {
    const { app, cluster } = fixture
    const book = app.entity(Book, MARKER)
    await book.add('a')
    const { tail } = await readTail(cluster.db, { shard: { app: 'test', type: 'book', number: 0 }, id: MARKER })
    await book.add('b')
    const early = watchNames(fixture)
    await early()
    for (const step of steps) await step(fixture)
    const late = watchNames(fixture)
    const shown = () => Promise.all([early(), late()])
    expect(await shown()).toEqual([expected, expected])
    const rules = { overwrite: true, includeErased: true, dueTimers: 'drop', dryRun: false } as const
    await entityRestorerOf(app)({ type: 'book', id: MARKER }, tail!, rules)
    expect(await shown()).toEqual([['a'], ['a']])
    await book.forget('a')
    expect(await shown()).toEqual([[], []])
  }),
)

describe('erasing a deleted entity', () => {
  it('removes its id even while it is watched', () =>
    scenario(books, async (fixture) => {
      await fixture.app.entity(Book, MARKER).add('a')
      await watchNames(fixture)()
      await remove(fixture)
      await erase(fixture)
      expect(await rowsWith(fixture.cluster.db)).toEqual([])
    }))

  it('lets a new watcher follow the events of its successor', () =>
    scenario(books, async (fixture) => {
      const book = fixture.app.entity(Book, MARKER)
      await book.add('a')
      await take(1, book.watchEvents({ from: 0 }))
      await remove(fixture)
      await erase(fixture)
      const addLater = fixture.cluster.clock.sleep('1s').then(() => book.add('b'))
      const [updates] = await Promise.all([take(1, book.watchEvents()), addLater])
      expect(updates).toEqual([{ revision: 3, events: [['added', 'b']] }])
    }))
})

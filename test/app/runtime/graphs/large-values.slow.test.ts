import { describe, expect, it } from 'vitest'
import { z } from 'zod'
import { checkApp, fn, graph, NonRetryableError, type StepOutcome, task } from '../../../../src/app/index.js'
import { keys } from '../../../../src/app/model/entity/rows.js'
import { errorOf, scenario, upTo } from '../entities/fixtures.js'
import { Account } from './fixtures.js'
import { digest, digestOf, KiB, MiB, produce, textOf, valueRows } from './large-fixtures.js'

const LARGE = 300 * KiB
const limits = { timerIndexPeriodMs: 1_000 }
const make = graph('make', { shards: 1 }, (w, length: number) => w.run(produce, length, length))
const measure = graph('measure', { shards: 1 }, (w, input: unknown) => w.run(digest, input))

describe('a large result', () => {
  it.each([256 * KiB - 22, 256 * KiB - 21, 256 * KiB, 2 * MiB])(
    'of %i characters passes through a child to a task',
    (length) => {
      const parent = graph('parent', (w) => w.run(digest, 'first', w.child(make, length)))
      return scenario({ modules: [parent, make, produce, digest] }, async ({ app }) => {
        expect(await app.invoke(parent)).toBe(digestOf(['first', textOf(length, length)]))
      })
    },
  )

  it('is returned by run.result(), but shown as its size in the graph', () => {
    const value = { text: textOf(2 * MiB), at: new Date(1), tags: new Set([1]) }
    const report = fn('report', () => value)
    return scenario({ modules: [report] }, async ({ app }) => {
      const run = await app.start(report)
      const result = await run.result()
      expect({ ...result, text: digestOf(result.text) }).toEqual({ ...value, text: digestOf(value.text) })
      expect((await run.describe()).result).toMatchObject({ $largeValue: { bytes: expect.closeTo(2 * MiB, -3) } })
    })
  })

  it('can be the input of a child', () => {
    const parent = graph('parent', (w) => w.child(measure, w.run(produce, LARGE)))
    return scenario({ modules: [parent, measure, produce, digest] }, async ({ app }) => {
      expect(await app.invoke(parent)).toBe(digestOf([textOf(LARGE)]))
    })
  })

  it('can be the list of a map', () => {
    const items = [textOf(LARGE), null, ...upTo(3).map((at) => textOf(50 * KiB, at))]
    const list = task('list', () => items)
    const parent = graph('parent', (w) => w.map(measure, w.run(list)))
    return scenario({ modules: [parent, measure, list, digest] }, async ({ app }) => {
      expect(await app.invoke(parent)).toEqual(items.map((item) => digestOf([item])))
    })
  })

  it('reaches the compensation of its step', () => {
    const undone: string[] = []
    const undo = task('undo', (_, outcome: StepOutcome<string>) => void undone.push(digestOf(outcome)))
    const fail = task('fail', (_, _text: string) => Promise.reject(new NonRetryableError('no')))
    const saga = graph('saga', { onFailure: 'fail' }, (w) => {
      const text = w.run(produce, LARGE)
      w.compensate(text).run(undo)
      w.run(fail, text)
    })
    return scenario({ modules: [saga, produce, undo, fail] }, async ({ app }) => {
      await expect(app.invoke(saga)).rejects.toMatchObject({ code: 'FAILED' })
      expect(undone).toEqual([digestOf({ status: 'completed', value: textOf(LARGE) })])
    })
  })

  it('fails a command that would have to carry it', () => {
    const paying = graph('paying', (w) => w.call(Account, 'a').add(w.run(produce, LARGE) as never))
    return scenario({ modules: [paying, produce, Account] }, async ({ app }) => {
      expect(await errorOf(app.invoke(paying))).toMatch(/TOO_LARGE: an argument of account.add takes 307205 bytes/)
    })
  })

  it('fails its step above 32 MiB, with advice', () =>
    scenario({ modules: [make, produce] }, async ({ app }) => {
      expect(await errorOf(app.invoke(make, 32 * MiB))).toMatch(/the limit is 33554432; keep it in a bucket/)
    }))
})

describe('results that are too large together', () => {
  it.each([
    ['tasks', 'run'],
    ['children', 'child'],
  ])('can come from %s', (_, kind) => {
    const lengths = upTo(6).map((at) => 200 * KiB + at)
    const wide = graph('wide', (w) =>
      w.run(
        digest,
        ...lengths.map((length) => (kind === 'run' ? w.run(produce, length, length) : w.child(make, length))),
      ),
    )
    return scenario({ modules: [wide, make, produce, digest] }, async ({ app }) => {
      expect(await app.invoke(wide)).toBe(digestOf(lengths.map((length) => textOf(length, length))))
    })
  })

  it.each([
    ['many small ones', upTo(60).map((at) => 20 * KiB + at)],
    ['two that exceed a message', [150 * KiB, 151 * KiB]],
    ['small and large ones', [10, LARGE, 20, MiB]],
  ])('are collected by the map of a child: %s', (_, lengths) => {
    const all = graph('all', (w) => w.map(make, lengths))
    const parent = graph('parent', (w) => w.child(all, undefined))
    return scenario({ modules: [parent, all, make, produce] }, async ({ app }) => {
      expect(digestOf(await app.invoke(parent))).toBe(digestOf(lengths.map((length) => textOf(length, length))))
    })
  })

  it('can go from one map to the next', () => {
    const lengths = [10, LARGE, 200 * KiB]
    const parent = graph('parent', (w) => w.map(measure, w.map(make, lengths)))
    return scenario({ modules: [parent, make, measure, produce, digest] }, async ({ app }) => {
      expect(await app.invoke(parent)).toEqual(lengths.map((length) => digestOf([textOf(length, length)])))
    })
  })
})

describe('a large input', () => {
  const input = z.object({ text: z.string(), copies: z.number().default(2) })
  const split = graph('split', { input }, (w, { text, copies }) =>
    w.run(digest, ...upTo(copies).map((at) => text.slice(at))),
  )
  const modules = [split, digest]
  const text = textOf(MiB)

  it('is validated, and can be taken apart by the workflow', () =>
    scenario({ modules }, async ({ app }) => {
      expect(await app.invoke('split', { text })).toBe(digestOf([text.slice(1), text.slice(2)]))
      expect(await errorOf(app.invoke('split', { text: [text] }))).toMatch(/^INVALID_ARGUMENT: .*the input/)
    }))

  it('is compared with that of an earlier start', () =>
    scenario({ modules }, async ({ app }) => {
      await app.start('split', { text }, { id: 'a' })
      expect(await errorOf(app.start('split', { text }, { id: 'a' }))).toBe('no error')
      expect(await errorOf(app.start('split', { text: `${text}!` }, { id: 'a' }))).toMatch(/^ALREADY_STARTED/)
    }))
})

describe('data that looks like a reference', () => {
  const echo = fn('echo', (_, value: unknown) => value)
  const broken = fn('broken', { onFailure: 'wait' }, () => JSON.parse('{'))

  it('is returned unchanged as an input or result', () =>
    scenario({ modules: [echo, make, produce] }, async ({ app }) => {
      const run = await app.start(make, LARGE)
      await run.result()
      const { result: reference } = await run.describe()
      expect(await app.invoke(echo, reference)).toEqual(reference)
    }))

  it("does not reveal another run's value as the result of a repair", () =>
    scenario({ modules: [broken, make, produce] }, async ({ app }) => {
      const secret = await app.start(make, LARGE)
      await secret.result()
      const run = await app.start(broken)
      await errorOf(run.result())
      await run.complete('broken', (await secret.describe()).result)
      expect(await errorOf(run.result())).toMatch(/^NOT_FOUND: .* a large value of another run/)
    }))
})

describe('the large values of a run', () => {
  const brief = graph('brief', { shards: 1, retention: '1s' }, (w) => w.run(produce, LARGE))
  const parent = graph('parent', { shards: 2, retention: '2s' }, (w) =>
    w.run(digest, w.child(brief, undefined), w.waitForSignal('go')),
  )
  const modules = [parent, brief, produce, digest]

  it('outlive the child that made them, and are deleted with their root', () =>
    scenario({ modules, limits }, async ({ app, cluster }) => {
      const run = await app.start(parent)
      await cluster.clock.sleep('6s')
      expect(await app.listRuns({ workflow: brief }).counts()).toMatchObject({ completed: 0, running: 0 })
      await run.signal('go', 1)
      expect(await run.result()).toBe(digestOf([textOf(LARGE), 1]))
      await cluster.clock.sleep('6s')
      expect(await valueRows(cluster.db)).toEqual([])
    }))

  it('are deleted if a zombie stores them after the run is gone, and reported until then', () =>
    scenario({ modules, limits }, async ({ cluster }) => {
      await cluster.db.bucket(keys.largeValues('test', 'brief')).put(['gone', 1, 0, 'hash'], textOf(LARGE))
      expect((await checkApp(cluster.db, 'test')).warnings).toEqual([
        expect.stringContaining('1 large values belong to no run'),
      ])
      await cluster.clock.sleep('3s')
      expect([await valueRows(cluster.db), (await checkApp(cluster.db, 'test')).warnings]).toEqual([[], []])
    }))

  it('are reported by check if they are missing', () =>
    scenario({ modules: [make, produce] }, async ({ app, cluster: { db } }) => {
      await app.invoke(make, LARGE, { id: 'a' })
      const bucket = db.bucket(keys.largeValues('test', 'make'))
      for await (const { key, value } of bucket.scan()) {
        await bucket.delete(key)
        expect((await checkApp(db, 'test')).problems).toEqual([
          expect.stringMatching(/^make\/a: its large value .* is missing/),
        ])
        await bucket.put(key, value, { codec: 'bytes' })
      }
      expect.assertions(1)
    }))
})

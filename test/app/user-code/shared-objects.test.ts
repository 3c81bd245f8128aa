// The table has one cell for each place that mutates a module constant. These are the variations of that mistake.
import { describe, expect, it } from 'vitest'
import { cloneValue, consumer, fn, graph, RejectedError, task } from '../../../src/app/index.js'
import { testEntity } from '../../../src/testing/index.js'
import { errorOf, List, scenario } from '../runtime/entities/fixtures.js'
import { type Input, inputOf, type Output } from './misbehaviours.js'
import { SEES } from './place.js'
import { defineProfile, type ProfileContext } from './places/profile.js'

/** Returns a function with the mistake, and a constant of its own. */
function carelessCopier(): (tag: string) => Output {
  const DEFAULTS: Output = { tags: [] }
  return (tag) => {
    const next = { ...DEFAULTS }
    next.tags.push(tag)
    return next
  }
}

function saverFor(save: (ctx: ProfileContext, user: string) => unknown) {
  const Profile = defineProfile({ save: (ctx, { user }) => save(ctx, user) })
  return (user: string) => {
    const profile = testEntity(Profile, user)
    const { save } = profile.call as { save(input: Input): unknown }
    save(inputOf(user))
    return profile.state.tags
  }
}

describe('in testEntity, a command', () => {
  it('fails before it stores the tags of another user', () => {
    const withTag = carelessCopier()
    const save = saverFor((ctx, user) => ctx.emit('saved', withTag(user)))
    expect(save('ann')).toEqual(['ann'])
    expect(() => save('bob')).toThrow(SEES.sharedObject)
  })

  it('fails before it reveals the tags of another user in a rejection', () => {
    const withTag = carelessCopier()
    const save = saverFor((_, user) => {
      throw new RejectedError('NO', withTag(user))
    })
    expect(() => save('ann')).toThrow(RejectedError)
    expect(() => save('bob')).toThrow(SEES.sharedObject)
  })

  it.each([
    ['a Set', (shared: Set<string>, user: string) => shared.add(user), new Set()],
    ['a Map', (shared: Map<string, number>, user: string) => shared.set(user, 1), new Map()],
    ['a frozen object', (shared: Output, user: string) => shared.tags.push(user), Object.freeze({ tags: [] })],
  ])('fails for the second user if the constant is %s', (_, change, shared) => {
    const save = saverFor((_ctx, user) => [change(shared as never, user), shared])
    save('ann')
    expect(() => save('bob')).toThrow(SEES.sharedObject)
  })

  it('may use a constant that nobody changes', () => {
    const DEFAULTS = { tags: ['news'] }
    const save = saverFor((ctx) => ctx.emit('saved', { ...DEFAULTS }))
    expect([save('ann'), save('bob')]).toEqual([['news'], ['news']])
  })

  it('may change a deep copy of a constant', () => {
    const DEFAULTS = { tags: ['news'] }
    const save = saverFor((ctx, user) => {
      const next = cloneValue(DEFAULTS)
      next.tags.push(user)
      ctx.emit('saved', next)
    })
    expect([save('ann'), save('bob')].map(String)).toEqual(['news,ann', 'news,bob'])
  })

  it('may change an object of its own between an event and its reply', () => {
    const save = saverFor((ctx, user) => {
      const next = { tags: [user] }
      ctx.emit('saved', next)
      next.tags.push('unsaved')
      return next
    })
    expect(save('ann')).toEqual(['ann'])
  })
})

describe('on a host', () => {
  it('a result that mixes the data of tasks that start together causes a warning', () => {
    const withTag = carelessCopier()
    const save = fn('save', { shards: 1 }, (_, user: string) => withTag(user))
    return scenario({ modules: [save] }, async ({ app, hosts }) => {
      await Promise.all(['ann', 'bob', 'eve'].map((user) => app.invoke(save, user)))
      expect(hosts.flatMap(({ logs }) => logs)).toContainEqual(expect.stringMatching(/^warn.*shared object/))
    })
  })

  it('the tasks of one run may change and return the same object', () => {
    const order = { steps: 0 }
    const advance = task('advance', () => Object.assign(order, { steps: order.steps + 1 }))
    const twice = graph('twice', { shards: 1 }, (w) => w.after(w.run(advance)).run(advance))
    return scenario({ modules: [advance, twice] }, async ({ app }) => {
      expect(await app.invoke(twice)).toEqual({ steps: 2 })
    })
  })

  it('each step gets a value as it was when the workflow function passed it', () => {
    const count = task('count', (_, items: string[]) => items.length)
    const list = task('list', (_, ...counts: number[]) => counts)
    const growing = graph('growing', { shards: 1 }, (w) => {
      const items = ['pen']
      const before = w.run(count, items)
      items.push('ink')
      return w.run(list, before, w.run(count, items))
    })
    return scenario({ modules: [count, list, growing] }, async ({ app }) => {
      expect(await app.invoke(growing)).toEqual([1, 2])
    })
  })

  it("a caller cannot start a run whose graph has another user's data", () => {
    const withTag = carelessCopier()
    const careless = graph('careless', { shards: 1 }, (_, user: string) => withTag(user))
    return scenario({ modules: [careless] }, async ({ app }) => {
      expect(await app.invoke(careless, 'ann')).toEqual({ tags: ['ann'] })
      expect(await errorOf(app.start(careless, 'bob'))).toMatch(SEES.sharedObject)
    })
  })
})

describe('a consumer that changes an object between the rows of one batch', () => {
  /** Gives the commits of two users to the consumer in its first batch, and returns its rows and dead letters. */
  async function consume(rowMaker: () => (user: string) => Output) {
    const options = { source: List, partitions: 1, batch: { linger: '1s' } } as const
    const indexer = consumer('indexer', options, (batch, ctx) => {
      const rowOf = rowMaker()
      for (const { id } of batch.toSorted((a, b) => a.id.localeCompare(b.id))) ctx.put([id], rowOf(id))
    })
    const found = { rows: [] as string[], deadLetters: 0 }
    await scenario({ modules: [List, indexer] }, async ({ app, cluster }) => {
      await Promise.all(['ann', 'bob'].map((user) => app.entity(List, user).add(1)))
      await cluster.clock.sleep('10s')
      for await (const { value } of app.consumer(indexer).rows<Output>()) found.rows.push(value.tags.join())
      found.deadLetters = (await app.consumer(indexer).status()).deadLetters.length
    })
    return found
  }

  it('stores nothing if the object is a constant', async () => {
    const withTag = carelessCopier()
    expect(await consume(() => withTag)).toEqual({ rows: [], deadLetters: 2 })
  })

  it('stores its rows if the object is its own', async () => {
    expect(await consume(carelessCopier)).toEqual({ rows: ['ann', 'ann,bob'], deadLetters: 0 })
  })
})

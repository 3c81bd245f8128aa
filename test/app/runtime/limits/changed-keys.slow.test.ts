/** No host starts with code that would put the input of a stored run into another queue. */
import { describe, expect, it } from 'vitest'
import { z } from 'zod'
import { graph, limit, type Workflow, type WorkflowOptions, workflow } from '../../../../src/app/index.js'
import { rollback, updateEnv } from '../../../../src/platform/deploy/operations.js'
import { SETTINGS } from '../../../sim/serverless/model.js'
import { type Platform, withRunner } from '../../../sim/serverless/platform.js'
import { errorOf, scenario, setAppFormat } from '../entities/fixtures.js'
import { inOrder, KINDS, type Kind, range } from './ordered-fixtures.js'

interface Event {
  readonly user: string
  readonly account?: string | undefined
}
type KeyOf = (event: Event) => string

const REFUSED = /^FAILED_PRECONDITION: the (option queue|ordered limit) of a has changed, and gives the input of .*a\//
const ACCEPTED = /^no error/
const EVENT: Event = { user: 'Ann', account: 'savings' }
const byUser: KeyOf = ({ user }) => user
const byLowerCase: KeyOf = ({ user }) => user.toLowerCase()

/** A run stays open until it gets the signal `go`. It waits in its second round, whose input has another key. */
function workflowWith(options: WorkflowOptions<Event>) {
  return workflow<Event>('a', options, async (ctx, { user }) => {
    if (user !== 'later') return ctx.continueAsNew({ user: 'later' })
    await ctx.waitForSignal('go')
  })
}

/** The option has the same source for every `keyOf`, as when only a helper changes. */
function orderBy(kind: Kind, keyOf: KeyOf) {
  return kind === 'the option queue'
    ? { queue: (event: Event) => keyOf(event) }
    : { limit: (event: Event) => inOrder.key(keyOf(event)) }
}

function keyedBy(kind: Kind, keyOf: KeyOf, options: WorkflowOptions<Event> = {}) {
  return workflowWith({ ...orderBy(kind, keyOf), ...options })
}

function graphBy(kind: Kind, keyOf: KeyOf) {
  return graph('a', { ...orderBy(kind, keyOf), input: z.object({ user: z.string() }) }, (g) => g.waitForSignal('go'))
}

describe.each(KINDS)('with %s', (kind) => {
  const before = keyedBy(kind, byUser)
  const checked = { input: z.object({ user: z.string() }) }
  const lowerCased = z.object({ user: z.string().toLowerCase() })

  it.each<[string, Workflow<Event>, Workflow<Event>, RegExp]>([
    ['another key', before, keyedBy(kind, byLowerCase), REFUSED],
    ['another key and version', before, keyedBy(kind, ({ account }) => account!, { version: 2 }), REFUSED],
    ['another key behind a schema', keyedBy(kind, byUser, checked), keyedBy(kind, byLowerCase, checked), REFUSED],
    ['another key, of a graph', graphBy(kind, byUser), graphBy(kind, byLowerCase), REFUSED],
    ['the same code', before, before, ACCEPTED],
    ['the same key in other words', before, keyedBy(kind, (event) => `${event.user}`), ACCEPTED],
    [
      'inputs of another form',
      before,
      keyedBy(kind, (event) => Reflect.get(event, 'to').user, { version: 2 }),
      ACCEPTED,
    ],
    ['an earlier version', keyedBy(kind, byLowerCase, { version: 2 }), before, ACCEPTED],
  ])('and an open run, a host with %s', (_, first, next, outcome) =>
    scenario({ modules: [first] }, async ({ app, cluster }) => {
      await app.start(first, EVENT)
      await cluster.clock.sleep('1s')
      expect(await errorOf(cluster.host({ name: 'test', modules: [next] }))).toMatch(outcome)
    }),
  )

  it('a changed key is found in one open run behind many newer ones', () =>
    scenario({ modules: [before] }, async ({ app, cluster }) => {
      await app.start(before, EVENT)
      await cluster.clock.sleep('1s')
      await Promise.all(range(0, 70).map((n) => app.start(before, { user: `user-${n}` })))
      expect(await errorOf(cluster.host({ name: 'test', modules: [keyedBy(kind, byLowerCase)] }))).toMatch(REFUSED)
    }))

  it('a run that has ended counts only if its id depends on its key', () =>
    scenario({ modules: [before] }, async ({ app, cluster }) => {
      const run = await app.start(before, EVENT)
      await run.signal('go')
      await run.result()
      const outcome = await errorOf(cluster.host({ name: 'test', modules: [keyedBy(kind, byLowerCase)] }))
      expect(outcome).toMatch(kind === 'the option queue' ? REFUSED : ACCEPTED)
    }))

  it('a deploy that changes the key fails, and the earlier release goes on', () =>
    withRunner(async (platform) => {
      await platform.deploy({ settings: SETTINGS, load: () => [before] })
      const app = await platform.addCaller()
      const run = await app.start(before, EVENT)
      const deploy = platform.deploy({ settings: SETTINGS, load: () => [keyedBy(kind, byLowerCase)] })
      expect(await errorOf(deploy)).toMatch(/of a has changed, and gives the input of/)
      await run.signal('go')
      await run.result()
      expect(await run.describe()).toMatchObject({ status: 'completed' })
    }))

  describe('after old and new code have both stored their keys', () => {
    const after = keyedBy(kind, byLowerCase)

    it('a host is refused with either, and starts with the variable that the error names', () =>
      scenario({ modules: [before] }, async ({ app, cluster, hosts }) => {
        await cluster.host({ name: 'test', modules: [after] })
        // With the option `queue`, a start fails if one host has made its id, and the other gets it.
        await Promise.allSettled(range(0, 30).map((n) => app.start('a', { user: `User-${n}` })))
        await hosts[0]!.close()
        expect(await errorOf(cluster.host({ name: 'test', modules: [before] }))).toMatch(REFUSED)
        const refusal = await errorOf(cluster.host({ name: 'test', modules: [after] }))
        expect(refusal).toMatch(REFUSED)

        const queueKeysSinceMs = Date.parse(/HOLDFAST_QUEUE_KEYS_SINCE=(\S+Z)/.exec(refusal)![1]!)
        const start = (flow: object) => errorOf(cluster.host({ name: 'test', modules: [flow], queueKeysSinceMs }))
        expect(await start(after)).toMatch(ACCEPTED)
        await cluster.clock.sleep('1s')
        await app.start(after, EVENT)
        expect(await start(before)).toMatch(REFUSED)
      }))

    /** The second release passes the check, as if the first one's run had begun a moment later. */
    async function storeBothKeys(platform: Platform) {
      await platform.deploy({ settings: SETTINGS, load: () => [before] })
      const app = await platform.addCaller()
      await app.start('a', { user: 'Bob' })
      let keyOf = byUser
      await platform.deploy({ settings: SETTINGS, load: () => [keyedBy(kind, (event) => keyOf(event))] })
      keyOf = byLowerCase
      return app.start('a', EVENT)
    }

    it.each<[string, (platform: Platform) => Promise<unknown>]>([
      ['a change of a variable', (platform) => updateEnv(platform.context(), { A: { value: '1' } })],
      ['a rollback', (platform) => rollback(platform.context())],
      [
        'a refused deploy',
        async (platform) => {
          const deploy = platform.deploy({ settings: SETTINGS, load: () => [keyedBy(kind, () => 'all')] })
          expect(await errorOf(deploy)).toMatch(/of a has changed/)
        },
      ],
    ])('a deployed app still wakes after %s', (_, change) =>
      withRunner(async (platform) => {
        const run = await storeBothKeys(platform)
        await change(platform)
        await platform.untilAsleep(600_000)
        await run.signal('go')
        await run.result()
      }),
    )
  })

  it('a variable may not change the keys of a deployed app', () =>
    withRunner(async (platform) => {
      let keyOf = byUser
      await platform.deploy({ settings: SETTINGS, load: () => [keyedBy(kind, keyOf)] })
      await (await platform.addCaller()).start('a', EVENT)
      keyOf = byLowerCase
      expect(await errorOf(updateEnv(platform.context(), { A: { value: '1' } }))).toMatch(/of a has changed/)
    }))

  if (kind === 'the option queue') return

  it('a run that has a random key, because it needs no order, does not keep its own code from starting', () => {
    let serial = 0
    const flow = keyedBy(kind, () => `anonymous-${serial++}`)
    return scenario({ modules: [flow] }, async ({ app, cluster }) => {
      await app.start(flow, EVENT)
      expect(await errorOf(cluster.host({ name: 'test', modules: [flow] }))).toMatch(ACCEPTED)
    })
  })

  it('a key that has changed before the upgrade was finalized does not keep a host from starting after it', () =>
    scenario({ modules: [before] }, async ({ app, cluster }) => {
      const start = () => errorOf(cluster.host({ name: 'test', modules: [keyedBy(kind, byLowerCase)] }))
      await setAppFormat(cluster, 9)
      await app.start(before, EVENT)
      expect(await start()).toMatch(ACCEPTED)
      await setAppFormat(cluster, 10)
      expect(await start()).toMatch(ACCEPTED)
    }))

  it.each([
    ['renames the limit', limit('renamed', { concurrency: 1, perKey: true, ordered: true }).key('Ann'), REFUSED],
    ['chooses the same key without a callback', inOrder.key('Ann'), ACCEPTED],
    ['gives up the order', limit('unordered', { concurrency: 5 }), ACCEPTED],
  ])('and an open run, a host that %s', (_, next, outcome) =>
    scenario({ modules: [before] }, async ({ app, cluster }) => {
      await app.start(before, EVENT)
      expect(await errorOf(cluster.host({ name: 'test', modules: [workflowWith({ limit: next })] }))).toMatch(outcome)
    }),
  )

  it('a run of 0.8.0, which holds its input as it was sent, does not keep its own code from starting', () => {
    const parsing = keyedBy(kind, byUser, { input: lowerCased })
    return scenario({ modules: [parsing] }, async ({ app, cluster }) => {
      await setAppFormat(cluster, 9)
      await app.start(parsing, EVENT)
      await setAppFormat(cluster, 10)
      expect(await errorOf(cluster.host({ name: 'test', modules: [parsing] }))).toMatch(ACCEPTED)
    })
  })
})

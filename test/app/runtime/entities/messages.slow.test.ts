import { describe, expect, it } from 'vitest'
import { type App, checkApp, consumer, entity, RejectedError } from '../../../../src/app/index.js'
import { keys } from '../../../../src/app/model/entity/rows.js'
import { readDueWork } from '../../../../src/app/runtime/storage/inspect/due-work.js'
import { type SimulatedCluster, testEntity } from '../../../../src/testing/index.js'
import { errorOf, scenario, take, upTo } from './fixtures.js'

const TEXT = 'x'.repeat(2_000)
const INBOXES = upTo(10).map(String)
const model = {
  shards: 1,
  retention: '2s',
  initialState: () => ({ posts: [] as number[], isClosed: false, padding: '' }),
  events: {
    received: (state: { posts: number[] }, post: number) => void state.posts.push(post),
    changed: (state: object, fields: { isClosed?: boolean; padding?: string }) => void Object.assign(state, fields),
  },
} as const

const Inbox = entity('inbox', model, {
  commands: {
    receive(ctx, post: number, _text: string) {
      if (ctx.state.isClosed) throw new RejectedError('CLOSED', 'come back later')
      ctx.emit('received', post)
    },
    setClosed: (ctx, isClosed: boolean) => ctx.emit('changed', { isClosed }),
  },
  views: { posts: ({ posts }) => posts },
})

const Room = entity('room', model, {
  commands: {
    post(ctx, post: number, text: string, inboxes: string[] = INBOXES) {
      ctx.emit('received', post)
      for (const id of inboxes) ctx.send(Inbox, id).receive(post, text)
    },
    /** Sends `copies` messages to `peer`, each of which makes it do the same until `hops` are used up. */
    bounce(ctx, peer: string, hops: number, copies: number): void {
      if (hops === 0) ctx.emit('received', 0)
      else for (const _ of upTo(copies)) ctx.send(Room, peer).bounce(ctx.id, hops - 1, copies)
    },
    pad: (ctx, length: number) => ctx.emit('changed', { padding: 'x'.repeat(length) }),
    start: (ctx, timer: string) => ctx.setTimer(timer, 0),
    stop: (ctx, timer: string) => ctx.cancelTimer(timer),
  },
  timers: {
    tick(ctx) {
      ctx.send(Inbox, 'ticks').receive(0, TEXT)
      ctx.setTimer('tick', 50)
    },
    bomb() {
      throw new Error('bang')
    },
  },
  views: { posts: ({ posts }) => posts },
})

const User = entity('user', model, {
  commands: { say: (ctx, post: number) => ctx.send(Room, 'a').post(post, TEXT) },
})

const modules = [User, Room, Inbox]
const limits = { outboxInlineBytesMax: 300, outboxBytesTarget: 1_000, timerIndexPeriodMs: 1_000 }
const overflowRows = { prefix: keys.index({ app: 'test', type: 'room', number: 0 }, 'outbox') }

const all = <T>(items: AsyncIterable<T>) => take(Number.POSITIVE_INFINITY, items)
const postsIn = (app: App, id = '1') => app.entity(Inbox, id).query('posts')

/** Expects that the room has accepted `count` posts, and that each inbox has received them in the same order. */
async function expectDelivered(cluster: SimulatedCluster, app: App, count: number): Promise<void> {
  await cluster.clock.sleep(6_000)
  const posts = await app.entity(Room, 'a').query('posts')
  expect(posts.toSorted((a, b) => a - b)).toEqual(upTo(count))
  for (const id of INBOXES) expect(await postsIn(app, id)).toEqual(posts)
  expect(await all(cluster.db.scan(overflowRows))).toEqual([])
}

describe('a full outbox', () => {
  it('slows down 200 senders, whose posts all reach every inbox', () =>
    scenario({ modules }, async ({ app, cluster }) => {
      await Promise.all(upTo(200).map((post) => app.entity(User, `${post}`).say(post)))
      await expectDelivered(cluster, app, 200)
    }))

  it.each([0, 3_000])('does not suspend a room with a timer, whose receivers get a host after %i ms', (delayMs) =>
    scenario({ modules: [Room] }, async ({ app, cluster }) => {
      const room = app.entity(Room, 'a').withOptions({ timeout: '1m' })
      const hosted = cluster.clock.sleep(delayMs).then(() => cluster.host({ name: 'test', modules: [Inbox] }))
      await room.start('tick')
      for (const base of [0, 100]) await Promise.all(upTo(100).map((post) => room.post(base + post, TEXT)))
      await Promise.all([hosted, room.stop('tick')])
      await expectDelivered(cluster, app, 200)
    }),
  )

  it('stops the calls and timers that send, but not other calls, and survives a restart and trimming', () =>
    scenario({ modules: [Room], limits }, async ({ app, cluster, hosts }) => {
      const room = app.entity(Room, 'a').withOptions({ timeout: '4s' })
      await Promise.all([room.post(1, TEXT), room.start('tick'), cluster.clock.sleep(5_000)])
      expect(await errorOf(room.post(2, TEXT))).toMatch(/^OVERLOADED: room\/a cannot send to inbox\/1 now/)
      await room.stop('tick')
      const sizes: number[] = []
      const { problems } = await checkApp(cluster.db, 'test', {
        onEntity: ({ messages }) => sizes.push(messages.length),
      })
      expect([problems, sizes]).toEqual([[], [10]])
      await hosts[0]!.restart({ modules })
      await expectDelivered(cluster, app, 1)
    }))

  it('keeps its log for a message that waits longer than the retention', () =>
    scenario({ modules: [User, Room], limits }, async ({ app, cluster }) => {
      await Promise.all(upTo(2).map((post) => app.entity(User, 'a').say(post)))
      for (const _ of upTo(8)) await Promise.all([app.entity(Room, 'a').pad(5_000), cluster.clock.sleep(1_000)])
      await cluster.host({ name: 'test', modules: [Inbox], limits })
      await expectDelivered(cluster, app, 2)
    }))

  it.each(['a', 'b'])('does not deadlock room a when it floods room %s and is flooded back', (peer) =>
    scenario({ modules, limits }, async ({ app, cluster }) => {
      await Promise.all([app.entity(Room, 'a').bounce(peer, 3, 5), app.entity(Room, peer).bounce('a', 3, 5)])
      await cluster.clock.sleep(5_000)
      const posts = await Promise.all(['a', 'b'].map((id) => app.entity(Room, id).query('posts')))
      expect(posts.flat()).toHaveLength(2 * 5 ** 3)
    }),
  )

  it('dead-letters the messages of a cycle that outgrows the hard limit', () =>
    scenario({ modules, limits: { ...limits, outboxBytesMax: 4_000 } }, async ({ app, cluster }) => {
      await Promise.all([app.entity(Room, 'a').bounce('a', 2, 12), cluster.clock.sleep(3_000)])
      const letters = await all(app.listDeadLetters(Room))
      expect(letters[0]!.reason).toMatch(/^TOO_LARGE: .*its outbox holds more than 4000 bytes/)
      const lost = letters.reduce((sum, { args }) => sum + 12 ** (args[1] as number), 0)
      expect(await app.entity(Room, 'a').query('posts')).toHaveLength(12 ** 2 - lost)
    }))
})

describe('undelivered messages', () => {
  it('do not count toward the size of the state', () =>
    scenario({ modules, limits: { rowBytesMax: 30_000 } }, async ({ app, cluster }) => {
      const room = app.entity(Room, 'a')
      await Promise.all([room.pad(29_000), room.post(1, TEXT), room.post(2, TEXT)])
      await expectDelivered(cluster, app, 2)
    }))

  it('do not count toward the size of the state in testEntity', () => {
    const room = testEntity(Room)
    for (const post of upTo(3)) room.call.post(post, 'x'.repeat(50_000))
    expect(room.messages).toHaveLength(30)
  })

  it('can be more than a store batch has rows, and outlive the deletion of their sender', () =>
    scenario({ modules: [Room] }, async ({ app, cluster, hosts }) => {
      await app.entity(Room, 'a').post(1, '', Array(1_100).fill('1'))
      await app.deleteEntity(Room, 'a')
      await hosts[0]!.restart({ modules })
      await cluster.clock.sleep(3_000)
      expect(await postsIn(app)).toHaveLength(1_100)
    }))

  it('are delivered while a failed timer backs off', () =>
    scenario({ modules }, async ({ app, cluster }) => {
      const room = app.entity(Room, 'a')
      await Promise.all([room.start('bomb'), room.post(1, ''), cluster.clock.sleep(400)])
      expect(await postsIn(app)).toEqual([1])
    }))

  it('count as due work, even from overflow rows', () =>
    scenario({ modules: [Room], limits }, async ({ app, cluster }) => {
      await app.entity(Room, 'a').post(1, TEXT)
      const work = await readDueWork(cluster.db, 'test', 0)
      expect(work).toContainEqual({ name: 'room', kind: 'messages', count: INBOXES.length, isPartial: false })
    }))

  it('are reported by check if their overflow row is missing', () =>
    scenario({ modules: [Room], limits }, async ({ app, cluster }) => {
      await app.entity(Room, 'a').post(1, TEXT)
      const { key, value } = (await take(1, cluster.db.scan(overflowRows)))[0]!
      await cluster.db.delete(key)
      expect((await checkApp(cluster.db, 'test')).problems).toEqual([expect.stringContaining('overflow rows')])
      await cluster.db.put(key, value)
    }))
})

describe('a dead letter', () => {
  /** Makes the room send posts to a closed inbox, and returns the ids of the dead letters. */
  async function rejectPosts(cluster: SimulatedCluster, app: App, count: number): Promise<string[]> {
    await app.entity(Inbox, '1').setClosed(true)
    await Promise.all(upTo(count).map((post) => app.entity(Room, 'a').post(post, '', ['1'])))
    await cluster.clock.sleep(500)
    return (await all(app.listDeadLetters(Room))).map(({ id }) => id)
  }

  it("is resent only by force if its sender was away for longer than the receiver's retention", () =>
    scenario({ modules: [Room], limits }, async ({ app, cluster, hosts }) => {
      await app.entity(Room, 'a').post(1, '', ['1', 'quiet'])
      await hosts[0]!.restart({ modules: [Inbox] })
      await Promise.all([...[2, 3].map((post) => app.entity(Inbox, '1').receive(post, '')), cluster.clock.sleep(6_000)])
      const host = await cluster.host({ name: 'test', modules: [Room], limits })
      await cluster.clock.sleep(2_000)
      expect(await all(app.listDeadLetters(Room))).toMatchObject([
        { id: 'room/a#1.0', from: 'a', type: 'inbox', to: '1', args: [1, ''], code: 'OUTCOME_UNKNOWN' },
      ])
      expect(host.logs.join()).toMatch(/warn: the message room\/a#1.0 .* was dead-lettered: OUTCOME_UNKNOWN/)
      expect(await errorOf(app.resendDeadLetter('room/a#1.0'))).toMatch(/^FAILED_PRECONDITION: .*run receive twice/)
      await Promise.all([app.resendDeadLetter('room/a#1.0', { force: true }), cluster.clock.sleep(500)])
      expect([await postsIn(app), await postsIn(app, 'quiet')]).toEqual([[2, 3, 1], [1]])
    }))

  it('is listed in order, can be discarded, and returns with a new id if it is rejected again', () =>
    scenario({ modules }, async ({ app, cluster }) => {
      const ids = await rejectPosts(cluster, app, 11)
      expect(ids).toEqual(upTo(11).map((revision) => `room/a#${revision}.0`))
      expect([await app.discardDeadLetter(ids[9]!), await app.resendDeadLetter(ids[9]!)]).toEqual([true, false])
      await Promise.all([app.resendDeadLetter(ids[10]!), cluster.clock.sleep(500)])
      expect(await all(app.listDeadLetters(Room, { after: ids[8] }))).toMatchObject([
        { id: 'room/a#23.0', args: [11, ''], code: 'CLOSED', reason: 'CLOSED: come back later' },
      ])
      expect(await errorOf(app.resendDeadLetter('room/a'))).toMatch(/^INVALID_ARGUMENT: the message id is "room\/a"/)
    }))

  it('is resent once by concurrent requests, without creating its purged sender again', () =>
    scenario({ modules, limits }, async ({ app, cluster }) => {
      const [id] = await rejectPosts(cluster, app, 1)
      await Promise.all([app.deleteEntity(Room, 'a'), app.entity(Inbox, '1').setClosed(false)])
      await cluster.clock.sleep(6_000)
      const errors = await Promise.all(upTo(3).map(() => errorOf(app.resendDeadLetter(id!))))
      expect(errors.filter((error) => error === 'no error')).toHaveLength(1)
      await cluster.clock.sleep(6_000)
      expect(await postsIn(app)).toEqual([1])
      expect(
        await all(
          cluster.db.scan({
            start: keys.entity({ shard: { app: 'test', type: 'room', number: 0 }, id: '' }),
            end: keys.shardRecord({ app: 'test', type: 'room', number: 1 }),
          }),
        ),
      ).toEqual([])
    }))

  it('of a consumer can be resent too', () => {
    const relay = consumer('relay', { source: Room }, (_, ctx) => ctx.send(Inbox, '1').receive(7, ''))
    return scenario({ modules: [...modules, relay] }, async ({ app, cluster }) => {
      await Promise.all([rejectPosts(cluster, app, 1), cluster.clock.sleep(3_000)])
      await app.entity(Inbox, '1').setClosed(false)
      for await (const { id } of app.listDeadLetters(relay)) await app.resendDeadLetter(id)
      await cluster.clock.sleep(500)
      expect(await postsIn(app)).toEqual([7])
    })
  })
})

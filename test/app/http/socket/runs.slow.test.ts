import { describe, expect, it } from 'vitest'
import type { RemoteOutputEvent } from '../../../../src/browser/index.js'
import { take, upTo } from '../../runtime/entities/fixtures.js'
import { codeOf, withSockets } from './fixtures.js'

const chunkOf = (event: RemoteOutputEvent) => (event.type === 'chunk' ? event.chunk : event.type)

describe('a run over a socket', () => {
  it('starts once if the reply is lost, and returns its result', () =>
    withSockets({}, async (world) => {
      const { client } = await world.join()
      world.socket.down.isStalled = true
      const run = await client.start('count', 3)
      expect(await run.result()).toEqual(new Date(3))
      expect(await take(9, world.fixture.app.listRuns({ workflow: 'count' }))).toMatchObject([{ id: run.id }])
    }))

  it('belongs to the caller who has started it', () =>
    withSockets({}, async (world) => {
      const { id } = await world.connect({ token: () => 'ann' }).start('count', 1)
      const foreign = world.connect({ token: () => 'bob' }).getRun('count', id)
      const codes = [await codeOf(foreign.result()), await codeOf(take(1, foreign.output()))]
      expect(codes).toEqual(['PERMISSION_DENIED', 'PERMISSION_DENIED'])
    }))

  it('fails without revealing its exception', () =>
    withSockets({}, async (world) => {
      const error = await (await world.connect().start('count', -1)).result().catch((thrown) => thrown)
      expect(error).toMatchObject({ isRejection: false, isRunOutcome: true, details: { step: 'count' } })
      expect(world.socket.down.frames.join()).not.toContain('secret')
    }))

  it('gets each signal once and in order, and can be awaited for minutes', () =>
    withSockets({}, async (world) => {
      const run = await world.connect().start('votes', undefined, { id: 'poll' })
      const result = run.result()
      await world.sleep(130_000)
      world.socket.down.isStalled = true
      await run.signal('vote', 'a')
      await run.signal('vote', 'b')
      expect([run.id, await result]).toEqual(['poll', ['a', 'b']])
    }))

  it('can be cancelled', () =>
    withSockets({}, async (world) => {
      const run = await world.connect().start('votes')
      await run.cancel()
      await expect(run.result()).rejects.toMatchObject({ code: 'CANCELLED', isRejection: false, isRunOutcome: true })
    }))

  it('is no longer awaited once the signal aborts', () =>
    withSockets({}, async (world) => {
      const run = await world.connect().start('votes')
      const controller = new AbortController()
      const result = run.result({ signal: controller.signal })
      controller.abort('enough')
      await expect(result).rejects.toBe('enough')
    }))

  it('yields each chunk once, to a slow reader whose socket breaks', () =>
    withSockets({}, async (world) => {
      const run = await world.connect().start('count', 3_000)
      const chunks: unknown[] = []
      for await (const event of run.output()) {
        chunks.push(chunkOf(event))
        if (chunks.length % 700 !== 1) continue
        world.socket.cut()
        await world.sleep(1_000)
      }
      expect(chunks).toEqual(upTo(3_000))
    }))

  it('resumes its output at a position', () =>
    withSockets({}, async (world) => {
      const run = await world.connect().start('count', 3)
      const [first] = await take(1, run.output())
      expect((await take(9, run.output({ after: first!.position }))).map(chunkOf)).toEqual([2, 3])
    }))
})

import { describe, expect, it } from 'vitest'
import { type OutputEvent, type Run, type TaskContext, task, workflow } from '../../../../src/app/index.js'
import { keys } from '../../../../src/app/model/entity/rows.js'
import type { SimulatedCluster } from '../../../../src/testing/index.js'
import { errorOf, take, upTo } from '../entities/fixtures.js'
import { PRODUCTION, type Scenario, withHost } from './fixtures.js'

const readAll = (run: Run, after?: string) => take(Number.POSITIVE_INFINITY, run.output({ after }))
const shown = (events: readonly OutputEvent[]) =>
  events.map((event) => `${event.step} ${'chunk' in event ? event.chunk : event.type}`)
const storedRows = ({ db }: SimulatedCluster) =>
  take(Number.POSITIVE_INFINITY, db.scan({ prefix: keys.index({ app: 'test', type: 'chat', number: 0 }, 'output') }))

describe('the output of a workflow function', () => {
  it('has the chunks of inline steps and tasks once, however often the function is replayed', () => {
    const say = task('say', ({ write }, text: string) => write(text))
    const helper = workflow('helper', { shards: 1 }, (ctx) => ctx.run(say, 'hidden'))
    const chat = workflow('chat', { shards: 1 }, async (ctx) => {
      for (const text of ['a', 'b']) await ctx.step('answer', ({ write }) => write(text))
      await ctx.sleep('think', '1s')
      await ctx.run(say, 'c')
      await ctx.child(helper, undefined)
    })
    return withHost([chat, helper, say], async ({ app }) => {
      expect(shown(await readAll(await app.start(chat)))).toEqual(['answer a', 'answer#2 b', 'say c', 'helper child'])
    })
  })

  it('resets an inline step that is retried', () => {
    const chat = workflow('chat', { shards: 1 }, (ctx) =>
      ctx.step('answer', ({ write, attempt }) => {
        write(attempt)
        if (attempt === 1) throw new Error('no')
      }),
    )
    return withHost([chat], async ({ app }) => {
      expect(shown(await readAll(await app.start(chat)))).toEqual(['answer 1', 'answer reset', 'answer 2'])
    })
  })

  it.each(['crashes', 'is paused'])('resets an inline step whose host %s, and shows no more of it', (fault) => {
    let sleep: (ms: number) => Promise<void>
    let calls = 0
    const chat = workflow('chat', { shards: 1 }, (ctx) =>
      ctx.step('answer', async ({ write }) => {
        calls++
        const call = calls
        write(`${call}a`)
        while (calls === 1) await sleep(100)
        await sleep(call === 1 ? 500 : 3_000)
        write(`${call}b`)
        return call
      }),
    )
    const options = { ...PRODUCTION, taskLivenessTimeout: '2s' } as const
    return withHost(
      [chat],
      async ({ app, cluster, hosts: [first], addHost }) => {
        sleep = (ms) => cluster.clock.sleep(ms)
        const run = await app.start(chat)
        await take(1, run.output())
        await addHost([chat])
        if (fault === 'crashes') first!.crash()
        else first!.pause()
        await take(3, run.output())
        first!.resume()
        expect(shown(await readAll(run))).toEqual(['answer 1a', 'answer reset', 'answer 2a', 'answer 2b'])
        expect(await run.result()).toBe(2)
      },
      options,
    )
  })
})

describe('across rounds', () => {
  const chat = workflow('chat', { shards: 1 }, async (ctx, { round, rounds, pauseMs }: Input): Promise<unknown> => {
    await ctx.step('answer', ({ write }) => write(round))
    if (pauseMs > 0) await ctx.sleep('pause', pauseMs)
    return round + 1 < rounds ? ctx.continueAsNew({ round: round + 1, rounds, pauseMs }) : null
  })
  type Input = { round: number; rounds: number; pauseMs: number }
  const expected = (rounds: number) => ['answer 0', ...upTo(rounds - 1).map((round) => `answer@${round} ${round}`)]

  it('a reader misses nothing of short rounds, even if it is slow', () =>
    withHost([chat], async ({ app }) => {
      const run = await app.start(chat, { round: 0, rounds: 20, pauseMs: 0 })
      const [first] = await take(1, run.output())
      await run.result()
      expect(shown(await readAll(run, first!.position))).toEqual(expected(20).slice(1))
    }))

  it('a reader follows, while the output of old rounds is erased', () =>
    withHost([chat], async ({ app, cluster, hosts }) => {
      const run = await app.start(chat, { round: 0, rounds: 4, pauseMs: 330_000 })
      const events = await readAll(run)
      await hosts[0]!.restart()
      expect(shown(events)).toEqual(expected(4))
      expect(shown(await readAll(run))).toEqual(expected(4).slice(2))
      expect(shown(await readAll(run, events[1]!.position))).toEqual(expected(4).slice(2))
      expect(await errorOf(readAll(run, events[0]!.position))).toMatch(/^COMPACTED/)
      expect(await storedRows(cluster)).toHaveLength(3)
    }))
})

describe.each(['an inline step', 'a task'])('%s that fails', (kind) => {
  type Handler = (step: TaskContext) => unknown

  /** Returns how often the handler was called, and what the function has caught. */
  async function outcomeOf(handler: Handler, limits = {}) {
    let calls = 0
    const counted: Handler = (step) => {
      calls++
      return handler(step)
    }
    const answer = task('answer', counted)
    const chat = workflow('chat', { shards: 1 }, async (ctx) => {
      try {
        await (kind === 'a task' ? ctx.run(answer) : ctx.step('answer', counted))
        return 'nothing'
      } catch (error) {
        return (error as Error).message
      }
    })
    let caught = ''
    const body = async ({ app }: Scenario) => {
      caught = await app.invoke(chat, undefined, { timeout: '10m' })
    }
    await withHost([chat, answer], body, { limits })
    return { calls, caught }
  }

  const writing = (chunk: unknown) => (step: TaskContext) => step.write(chunk)
  const writeWithoutEnd: Handler = ({ write }) => {
    for (;;) write('x'.repeat(60_000))
  }
  const afterBadChunk = (toError: (cause: unknown) => Error) => (step: TaskContext) => {
    try {
      step.write('x'.repeat(70_000))
    } catch (error) {
      throw toError(error)
    }
  }
  const cycle: unknown[] = []
  cycle.push(cycle)

  it.each<[string, Handler, string]>([
    ['a chunk over 64 KiB', writing('x'.repeat(70_000)), 'split it'],
    ['half an emoji', writing('😀'.slice(0, 1)), 'the chunk'],
    ['a function', writing({ call() {} }), 'the chunk'],
    ['a cycle', writing(cycle), 'the chunk'],
    ['over 16 MiB of output', writeWithoutEnd, 'the output of this attempt'],
    [
      'a bad chunk that a library reports as a cause',
      afterBadChunk((cause) => new Error('wrapped', { cause })),
      'wrapped',
    ],
  ])('because of %s is not retried', async (_, handler, message) => {
    expect(await outcomeOf(handler)).toEqual({ calls: 1, caught: expect.stringContaining(message) })
  })

  it('for another reason, after it has caught the error of a chunk, is retried', async () => {
    const handler = afterBadChunk(() => new Error('the provider is down'))
    expect(await outcomeOf(handler)).toEqual({ calls: 5, caught: expect.stringContaining('the provider is down') })
  })

  it('because its host has too much unsent output is retried', async () => {
    const outcome = await outcomeOf(writeWithoutEnd, { unsentOutputBytesMax: 100_000 })
    expect(outcome).toEqual({ calls: 5, caught: expect.stringContaining('faster than it can be stored') })
  })
})

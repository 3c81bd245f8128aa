import { describe, expect, it } from 'vitest'
import { entity, fn, graph, type IdReuse, NonRetryableError, type Run, workflow } from '../../../../src/app/index.js'
import { descriptionWhen, hasStep, Wallet, withHost } from './fixtures.js'

const id = 'ann'
const codeOf = (error: { code: string }) => error.code

/** Ends as its signal says, and returns its input and an idempotency key. */
const job = workflow('job', { shards: 1, retention: '1m' }, async (ctx, input: string) => {
  const key = await ctx.step('work', ({ write, idempotencyKey }) => {
    write(input.slice(0, 10))
    return idempotencyKey
  })
  if ((await ctx.waitForSignal('end')) === 'fail') throw new NonRetryableError('failed')
  await ctx.call(Wallet, id).add(1)
  return { input: input.slice(0, 10), key }
})
const AGAIN = { id, reuseId: 'ifEnded', withSignal: { name: 'end' } } as const

const ENDINGS = {
  completed: (run: Run) => run.signal('end'),
  failed: (run: Run) => run.signal('end', 'fail'),
  cancelled: (run: Run) => run.cancel(),
  terminated: (run: Run) => run.terminate(),
}

describe('a start with reuseId', () => {
  it.each<[IdReuse, string[]]>([
    ['ifFailed', ['failed', 'cancelled', 'terminated']],
    ['ifEnded', ['completed', 'failed', 'cancelled', 'terminated']],
    ['never', []],
  ])('%s replaces the runs that are %j', (reuseId, expected) =>
    withHost([job, Wallet], async ({ app }) => {
      for (const [status, end] of Object.entries({ ...ENDINGS, open: async () => {} })) {
        const run = await app.start(job, 'first', { id: status })
        await end(run)
        await Promise.allSettled([run.result({ timeout: '1s' })])
        const outcome = await app.start(job, 'second', { id: status, reuseId }).then(() => 'replaced', codeOf)
        expect(outcome, status).toBe(expected.includes(status) ? 'replaced' : 'ALREADY_STARTED')
      }
    }),
  )

  it.each([1, 100_000])('shares no key, output or history with the earlier run (input repeated %i times)', (times) =>
    withHost([job, Wallet], async ({ app, hosts }) => {
      const first = await app.invoke(job, 'old input.'.repeat(times), AGAIN)
      const run = await app.start(job, 'new input.'.repeat(times), AGAIN)
      const second = await run.result()
      await hosts[0]!.restart()
      const output = []
      for await (const event of run.output()) output.push(event)
      expect(second.key).not.toBe(first.key)
      expect(output).toMatchObject([{ chunk: 'new input.' }])
      expect((await run.history()).filter(({ type }) => type === 'started')).toHaveLength(1)
      expect(await app.entity(Wallet, id).query('cents')).toBe(2)
    }),
  )

  it('never gives a caller the result of a later run, even within one millisecond', () => {
    const echo = graph('echo', (_, input: number) => input)
    return withHost([echo], async ({ app }) => {
      const runs = await Promise.all([1, 2].map((input) => app.start(echo, input, { id, reuseId: 'ifEnded' })))
      expect(await Promise.all(runs.map((run) => run.result().catch(codeOf)))).toEqual(['FINISHED', 2])
    })
  })

  it('starts nothing for a signal that the ended run has received', () =>
    withHost([job, Wallet], async ({ app }) => {
      const options = { ...AGAIN, withSignal: { name: 'end', idempotencyKey: 'click' } }
      expect(await app.invoke(job, 'a', options)).toEqual(await app.invoke(job, 'a', options))
    }))

  it('keeps the earlier run if the signal is rejected', () =>
    withHost([job, Wallet], async ({ app }) => {
      const first = await app.invoke(job, 'first', AGAIN)
      const signal = { name: 'end', data: 'x'.repeat(200_000) }
      await expect(app.start(job, 'second', { ...AGAIN, withSignal: signal })).rejects.toThrow('TOO_MANY_SIGNALS')
      expect(await app.getRun(job, id).result()).toEqual(first)
    }))

  it('runs each start once although its host crashes, and leaves no rows after the retention', () =>
    withHost([job, Wallet], async ({ app, cluster, hosts }) => {
      for (let delayMs = 0; delayMs < 24; delayMs += 3) {
        const crash = cluster.clock.sleep(delayMs).then(() => hosts[0]!.restart())
        await Promise.all([app.invoke(job, 'a', { ...AGAIN, timeout: '1m' }), crash])
      }
      expect(await app.entity(Wallet, id).query('cents')).toBe(8)
      await cluster.clock.sleep('4m')
      await expect(app.getRun(job, id).describe()).rejects.toThrow('NOT_FOUND')
    }))

  it('can come from an entity', () => {
    const model = { initialState: () => ({}), events: {} }
    const Button = entity('button', model, {
      commands: {
        press: (ctx) => ctx.send(job, id).start('pressed', { reuseId: 'ifEnded', withSignal: AGAIN.withSignal }),
      },
    })
    return withHost([job, Wallet, Button], async ({ app, cluster }) => {
      await app.invoke(job, 'first', AGAIN)
      await app.entity(Button, id).press()
      await cluster.clock.sleep('1s')
      expect(await app.getRun(job, id).result()).toMatchObject({ input: 'pressed' })
    })
  })
})

describe('a failed run', () => {
  it.each([
    ['retry', 1],
    ['restart', 1],
    ['restart', 600_000],
  ] as const)('starts over after %s, with its input of %i characters and new keys', (repair, length) => {
    const keys = new Set<string>()
    const pay = fn('pay', ({ idempotencyKey }, input: string) => {
      keys.add(idempotencyKey)
      if (keys.size === 1) throw new NonRetryableError('declined')
      return input.length
    })
    return withHost([pay], async ({ app }) => {
      const run = await app.start(pay, 'x'.repeat(length), { id })
      await expect(run.result()).rejects.toThrow('declined')
      await run[repair]()
      expect(await run.result()).toBe(length)
    })
  })

  it('repeats work that was not undone only if forced', () =>
    withHost([job, Wallet], async ({ app }) => {
      const run = await app.start(job, 'a', { id, withSignal: { name: 'end', data: 'fail' } })
      await expect(run.result()).rejects.toThrow('FAILED')
      await expect(run.retry()).rejects.toThrow(/would repeat work.*force/)
      await run.restart({ force: true })
      await run.signal('end')
      expect(await run.result()).toMatchObject({ input: 'a' })
    }))

  it('warns that it would repeat the earlier rounds too', () => {
    const plan = workflow('plan', async (ctx, month: number): Promise<void> => {
      if (month === 3) throw new NonRetryableError('declined')
      await ctx.step('bill', () => month)
      return ctx.continueAsNew(month + 1)
    })
    return withHost([plan], async ({ app }) => {
      const run = await app.start(plan, 1, { id })
      await expect(run.result()).rejects.toThrow('declined')
      await expect(run.retry()).rejects.toThrow(/first input, and so repeat all 3 rounds.*reuseId: 'ifFailed'/)
    })
  })
})

describe('a child with an id', () => {
  const parent = workflow('parent', (ctx) => ctx.child(job, 'child', { id }))

  it.each([
    ['function', parent],
    ['graph', graph('parent', (w) => w.child(job, 'child', { id }))],
  ])('of a %s keeps it when its step is retried', (_, definition) =>
    withHost([definition, job, Wallet], async ({ app, cluster }) => {
      const run = await app.start(definition)
      await app.getRun(job, id).signal('end', 'fail')
      await expect(run.result()).rejects.toThrow('STUCK')
      await run.retry('job', { force: true })
      await descriptionWhen(cluster, app.getRun(job, id), ({ status }) => status === 'running')
      await app.getRun(job, id).signal('end')
      expect(await run.result()).toMatchObject({ input: 'child' })
    }),
  )

  it('is cancelled with its parent', () =>
    withHost([parent, job, Wallet], async ({ app, cluster }) => {
      const run = await app.start(parent)
      await descriptionWhen(cluster, run, hasStep('job'))
      await run.cancel()
      await expect(app.getRun(job, id).result()).rejects.toThrow('CANCELLED')
    }))

  it('fails its step if the id is taken', () =>
    withHost([parent, job, Wallet], async ({ app }) => {
      await app.start(job, 'child', { id })
      await expect(app.invoke(parent)).rejects.toThrow('ALREADY_STARTED')
    }))

  it('does not take the run that has its id down with its parent', () => {
    const hasty = graph('hasty', (w) => w.child(job, 'child', { id }))
    return withHost([hasty, job, Wallet], async ({ app, cluster }) => {
      const other = await app.start(job, 'other', { id })
      await Promise.all([app.start(hasty, undefined, { id }), app.getRun(hasty, id).terminate()])
      await cluster.clock.sleep('1s')
      expect((await other.describe()).status).toBe('running')
    })
  })
})

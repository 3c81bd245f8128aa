import { expect } from 'vitest'
import { api, download, signature } from '../../../../../docs/snippets/workflows/recipes.js'
import { NonRetryableError, task, type WorkflowContext, workflow } from '../../../../../src/app/index.js'
import { errorOf, take } from '../../entities/fixtures.js'
import { onSharedCluster, post } from './fixtures.js'

const pattern = onSharedCluster()

pattern('hello-world: a task runs on the host that has it', async ({ app, host }) => {
  const greet = task('greet', (_, name: string) => `Welcome, ${name}`)
  const main = workflow('main', (ctx, name: string) => ctx.run(greet, name))
  await host(main)
  await host(greet)
  expect(await app.invoke(main, 'Ann')).toBe('Welcome, Ann')
})

pattern('activities-examples: a request is retried up to a limit', async ({ app, host, requests, seconds }) => {
  const main = workflow('main', { onFailure: 'fail' }, (ctx) =>
    ctx.step('load', { maxAttempts: 2, timeout: '1s', backoff: { initial: '50ms' } }, post('load')),
  )
  seconds.load = 5
  await host(main)
  expect(await errorOf(app.invoke(main))).toMatch(/^FAILED.*timed out/)
  expect(requests).toEqual(['load', 'abort load', 'load', 'abort load'])
})

pattern('activities-examples: another process completes the work', async ({ app, host, crash, requests }) => {
  await host(signature)
  const run = await app.start(signature)
  await crash()
  const [, id, question] = requests[0]!.split(' ')
  await app.getRun(signature, id!).signal('signed', 'Ann', { question: question! })
  expect(await run.result()).toBe('Ann')
})

pattern('activities-dependency-injection: a host gives a task its dependencies', async ({ app, host }) => {
  const lookUpIn = (names: string[]) => task('look-up', (_, index: number) => names[index])
  const lookUp = lookUpIn([])
  const main = workflow('main', (ctx) => ctx.run(lookUp, 0))
  await host(main, lookUpIn(['Ann']))
  expect(await app.invoke(main)).toBe('Ann')
})

pattern(
  'activities-cancellation-heartbeating: a retry resumes from the last heartbeat',
  async ({ app, host, requests, seconds }) => {
    const main = workflow('main', (ctx) =>
      ctx.step('copy', { heartbeatTimeout: '2s' }, async ({ lastProgress = 0, progress, signal, attempt }) => {
        for (let part = Number(lastProgress); part < 2; part++) {
          await api.post(`${attempt}/${part}`, { signal })
          progress(part + 1)
        }
      }),
    )
    seconds['1/1'] = 60
    await host(main)
    await app.invoke(main)
    expect(requests).toEqual(['1/0', '1/1', 'abort 1/1', '2/1'])
  },
)

pattern('polling: a step asks once a minute', async ({ app, host, pass, requests, replies }) => {
  replies.status = 'pending'
  await host(download)
  const run = await app.start(download)
  await pass(30)
  replies.status = 'ready'
  expect(await run.result({ timeout: '1m' })).toBe('ready')
  expect(requests).toEqual(['status', 'status'])
})

pattern('saga: a failure undoes the earlier steps, last first', async ({ app, host, crash, requests }) => {
  const remove = task('remove', (_, part: string, _outcome: unknown) => api.post(`remove ${part}`))
  const main = workflow('main', { onFailure: 'fail' }, async (ctx) => {
    for (const part of ['user', 'address'])
      await ctx.step(part, post(part)).compensate((undo) => undo.run(remove, part))
    await ctx.sleep('review', '3s')
    await ctx.step('card', () => Promise.reject(new NonRetryableError('declined')))
  })
  await host(main, remove)
  const run = await app.start(main)
  await crash()
  expect(await errorOf(run.result())).toMatch(/^FAILED.*declined/)
  expect(requests).toEqual(['user', 'address', 'remove address', 'remove user'])
})

pattern('dsl-interpreter: the input describes the steps', async ({ app, host, requests, seconds }) => {
  type Plan = string | { together: Plan[] } | Plan[]
  async function follow(ctx: WorkflowContext<Plan>, plan: Plan): Promise<void> {
    if (typeof plan === 'string') await ctx.step(plan, post(plan))
    else if ('together' in plan) await Promise.all(plan.together.map((part) => follow(ctx, part)))
    else for (const part of plan) await follow(ctx, part)
  }
  const main = workflow('main', follow)
  seconds.b = 1
  await host(main)
  await app.invoke(main, [
    'a',
    {
      together: [
        ['b', 'e'],
        ['c', 'd'],
      ],
    },
    'f',
  ])
  expect(requests.join('')).toBe('abcdef')
})

pattern(
  'worker-specific-task-queues: work on a local file stays on one host (workaround)',
  async ({ app, host, requests }) => {
    const main = workflow('main', (ctx) =>
      ctx.step('convert', async ({ attempt }) => {
        await api.post('fetch')
        try {
          if (attempt === 1) throw new Error('the disk is full')
          await api.post('convert')
        } finally {
          await api.post('delete')
        }
      }),
    )
    await host(main)
    await app.invoke(main)
    expect(requests).toEqual(['fetch', 'delete', 'fetch', 'convert', 'delete'])
  },
)

pattern('ejson: an input has a date, bytes and a regular expression (workaround)', async ({ app, host }) => {
  const input = { at: new Date(5), bytes: Uint8Array.of(1), source: /^a/.source }
  const main = workflow('main', async (_, { at, bytes, source }: typeof input) => [
    at,
    bytes,
    new RegExp(source).test('ab'),
  ])
  await host(main)
  expect(await errorOf(app.invoke('main', { ...input, source: /^a/ }))).toMatch(/RegExp/)
  expect(await app.invoke(main, input)).toEqual([input.at, input.bytes, true])
})

pattern('sinks: a replay does not repeat a line of the log', async ({ app, host, crash }) => {
  const main = workflow('main', async (ctx) => {
    ctx.log.warn('stock is low')
    await ctx.sleep('pause', '3s')
  })
  const { logs } = await host(main)
  const run = await app.start(main)
  await crash()
  await run.result()
  expect(logs.filter((line) => line.includes('stock is low'))).toHaveLength(1)
})

pattern('search-attributes: runs are found by the values that they were started with', async ({ app, host }) => {
  const main = workflow('main', async () => {})
  await host(main)
  await app.invoke(main, undefined, { id: 'a', labels: { city: 'Oslo' } })
  await app.invoke(main, undefined, { id: 'b', labels: { city: 'Rome' } })
  expect(await take(2, app.listRuns({ workflow: main, labels: { city: 'Rome' } }))).toMatchObject([{ id: 'b' }])
})

pattern('search-attributes: runs are found by a value that they set (workaround)', async ({ cluster, app, host }) => {
  const main = workflow('main', (ctx, city: string) =>
    ctx.transaction('index', (tx) => void tx.put(['by city', city, ctx.runId], ctx.runId)),
  )
  await host(main)
  await app.invoke(main, 'Oslo', { id: 'a' })
  await app.invoke(main, 'Rome', { id: 'b' })
  expect(await take(2, cluster.db.scan({ prefix: ['by city', 'Rome'] }))).toMatchObject([{ value: 'b' }])
})

import { spawn } from 'node:child_process'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { beforeAll, expect, it, onTestFinished, vi } from 'vitest'
import { createApp, type RunningApp, task } from '../../../src/app/index.js'
import { connect, type Holdfast } from '../../../src/client/index.js'
import { toLeveledLogger } from '../../../src/common/base/logger.js'
import { packageRoot } from '../../../src/common/process/package.js'
import { startLocalCluster } from '../../../src/testing/index.js'
import { haveEnded } from '../../support/process-table.js'
import { ProjectFolder } from '../../support/project-folder.js'
import { WAIT } from '../../support/wait.js'
import * as tasks from './isolated-tasks.js'

const urlOf = (path: string) => pathToFileURL(join(packageRoot(), 'dist', path)).href
const isolatedModule = urlOf('test/app/process/isolated-tasks.js')
const lines: Record<string, unknown>[] = []
const project = new ProjectFolder()
let endpoints: readonly string[]
let db: Holdfast
let app: RunningApp

const pidOf = async (id: string) =>
  Number((await vi.waitUntil(() => lines.find(({ runId }) => runId === id), WAIT)).text)
const probe = (action: tasks.Action) => app.invoke(tasks.probe, action, { id: action, timeout: '1m' })

beforeAll(async () => {
  const cluster = await startLocalCluster({ nodes: 1 })
  const logger = toLeveledLogger({ log: (_, text, fields) => void lines.push({ text, ...fields }) })
  endpoints = cluster.endpoints
  db = await connect({ endpoints, timeout: Temporal.Duration.from({ minutes: 1 }) })
  app = await createApp(db, {
    name: 'a',
    modules: [tasks],
    isolatedModule,
    logger,
    tracing: true,
    // The host must convert this before it sends it to a subprocess.
    timeout: Temporal.Duration.from({ minutes: 1 }),
    watchdogTimeout: new Temporal.Duration(),
  })
  return async () => {
    await app.close()
    await db.close()
    await cluster.stop()
    project.remove()
  }
})

it('gives a subprocess the task context, tags its logs, and reuses it', async () => {
  const span = tasks.tracer.startSpan('caller')
  const result = await tasks.inSpan(span, () => probe('useContext'))
  expect(result).toEqual({
    stored: new Date(1),
    hostPid: process.pid,
    lastProgress: 2,
    trace: span.spanContext().traceId,
  })
  const pid = await pidOf('useContext')
  expect(pid).not.toBe(process.pid)
  expect(lines).toContainEqual({ text: `${pid}`, workflow: 'probe', runId: 'useContext', task: 'probe@1', attempt: 2 })
})

it('passes a large argument to a subprocess, and a large result back', async () => {
  expect(await app.invoke(tasks.double, 'x'.repeat(1_500_000))).toHaveLength(3_000_000)
})

it('passes on the output of a subprocess, and rejects a bad chunk there, without a retry', async () => {
  await expect(probe('stream')).rejects.toThrow('the chunk takes')
  const events = []
  for await (const event of app.getRun(tasks.probe, 'stream').output())
    events.push('chunk' in event ? event.chunk : event.type)
  expect(events).toEqual(['a', { b: 1 }])
})

it.each([
  ['decline', 'declined'],
  ['returnFunction', "can't be stored"],
] as const)('does not retry after %s', async (action, message) => {
  await expect(probe(action)).rejects.toThrow(message)
  expect(lines.filter(({ runId }) => runId === action)).toHaveLength(1)
})

it('forwards a cancellation to the signal', async () => {
  const run = await app.start(tasks.probe, 'awaitSignal', { id: 'cancelled' })
  await pidOf('cancelled')
  await run.cancel()
  await expect(run.result()).rejects.toThrow('CANCELLED')
  await expect.poll(() => lines.map(({ text }) => text)).toContain('aborted')
})

it('counts a leak and an exit as failed attempts', async () => {
  await expect(probe('die')).rejects.toThrow("the task's process exited with code 3")
  expect(lines.map(({ text }) => text).join('\n')).toMatch(/attempt 1: .*above its limit of 256 MiB/)
})

it('receives heartbeats from an endless loop, and kills it at its timeout', async () => {
  await expect(app.invoke(tasks.spin, undefined, { id: 'spin', timeout: '1m' })).rejects.toThrow('timed out after 3000')
  const pid = await pidOf('spin')
  await expect.poll(() => haveEnded([pid])).toBe(true)
})

it('says at start what a self-managed host lacks', async () => {
  const options = { name: 'b', tasks: [task('other', { isolated: true }, () => {})] }
  await expect(createApp(db, options)).rejects.toThrow('isolatedModule: import.meta.resolve')
  await expect(createApp(db, { ...options, isolatedModule })).rejects.toThrow('it must export other@1')
  expect(() => task('t', { memoryMb: 200 }, () => {})).toThrow('isolated: true')
})

it('a deployed host isolates a task that was lost with two hosts, and leaves no orphan when it is killed', async () => {
  const program = project.write(
    'host.mjs',
    `import { startApp } from '${urlOf('src/app/process/create-app.js')}'
    import { appLimits } from '${urlOf('src/app/model/entity/limits.js')}'
    import { connect } from '${urlOf('src/client/index.js')}'
    import { poison } from '${isolatedModule}'
    const options = { name: 'c', tasks: [poison], isolatedModule: '${isolatedModule}', watchdogTimeout: 0 }
    await startApp(await connect(${JSON.stringify({ endpoints })}), options, appLimits, { generation: 1, memoryMb: 512 })`,
  )
  const owner = await createApp(db, { name: 'c', workflows: [tasks.poisoned], timeout: '1m', watchdogTimeout: 0 })
  onTestFinished(() => owner.close())
  await owner.start(tasks.poisoned)
  for (const isIsolated of [false, false, true]) {
    const host = spawn(process.execPath, [program], { stdio: 'ignore' })
    onTestFinished(() => void host.kill('SIGKILL'))
    const pid = await vi.waitUntil(() => db.get<number>('poison'), WAIT)
    await db.delete('poison')
    expect(pid !== host.pid).toBe(isIsolated)
    host.kill('SIGKILL')
    await expect.poll(() => haveEnded([pid])).toBe(true)
  }
})

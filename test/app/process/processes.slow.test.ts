import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { type App, createApp, entity } from '../../../src/app/index.js'
import { keys } from '../../../src/app/model/entity/rows.js'
import { readAppRegistry } from '../../../src/app/runtime/routing/directory.js'
import { connect, HoldfastError } from '../../../src/client/index.js'
import { type LocalCluster, startLocalCluster } from '../../../src/testing/index.js'
import { CliHarness } from '../../cli/harness.js'
import { errorOf, List, upTo } from '../runtime/entities/fixtures.js'

let cluster: LocalCluster
beforeAll(async () => {
  cluster = await startLocalCluster()
})
afterAll(() => cluster.stop())

async function startHost(
  app: string,
  watchdogTimeout = 0,
  livenessTimeout = 120_000,
): Promise<ChildProcess & { log: () => string }> {
  const args = [cluster.endpoints.join(), app, String(watchdogTimeout), String(livenessTimeout)]
  const child = fork(fileURLToPath(new URL('./host-program.js', import.meta.url)), args, { execArgv: [], silent: true })
  onTestFinished(() => void child.kill('SIGKILL'))
  let log = ''
  child.stderr!.on('data', (text) => {
    log += text
  })
  await once(child, 'message')
  return Object.assign(child, { log: () => log })
}

async function openHere(name: string, modules: readonly object[] = []): Promise<App> {
  const opened = await createApp(cluster.db, { name, modules, timeout: 120_000, watchdogTimeout: 0 })
  onTestFinished(() => opened.close())
  return opened
}

function holdfast(line: string) {
  const cli = new CliHarness((options) => connect({ ...options, endpoints: cluster.endpoints }))
  return cli.run([...line.split(' '), '--timeout', '120000'])
}

async function countBlockingHandlers(app: string): Promise<number> {
  let count = 0
  for await (const _ of cluster.db.scan({ prefix: keys.blockingHandlers(app), keysOnly: true })) count++
  return count
}

describe('a host process', () => {
  it('hands over its shards on SIGTERM without failing any call', async () => {
    const host = await startHost('term')
    const app = await openHere('term')
    const addAll = (n: number) => Promise.all(upTo(20).map((id) => app.entity(List, `${id}`).add(n)))
    await addAll(1)
    const calls = addAll(2)
    host.kill('SIGTERM')
    expect(await once(host, 'exit')).toEqual([143, null])
    const next = await openHere('term', [List])
    expect([...(await calls), ...(await addAll(3))]).toEqual([...Array(20).fill(2), ...Array(20).fill(3)])
    expect([...(await readAppRegistry(cluster.db, 'term')).hosts.keys()]).toEqual([next.host])
  })

  it('is killed by a command that never returns, after which only that input fails', async () => {
    const host = await startHost('input', 2_000)
    const spinner = (await openHere('input')).entity('spinner', 'a')
    const call = errorOf(spinner.hang!(600_000))
    expect(await once(host, 'exit')).toEqual([null, 'SIGKILL'])
    await startHost('input')
    expect(await call).toMatch(/^COMMAND_FAILED: .*the command hang of spinner\/a is quarantined/)
    expect(await spinner.hang!(1)).toBe('timed-out')
    expect((await holdfast('entity list --suspended --app input')).out).toBe('')
  })

  it('is the only one killed by a command, whatever the later ids and inputs, and the command stays usable', async () => {
    const first = await startHost('inputs', 2_000)
    const app = await openHere('inputs')
    const call = errorOf(app.entity('spinner', 'a').hang!(600_000))
    await once(first, 'exit')
    const second = await startHost('inputs', 2_000)
    await call
    for (const [at, id] of ['b', 'a', 'a', 'a'].entries())
      expect(await errorOf(app.entity('spinner', id).hang!(700_000 + at))).toMatch(/^COMMAND_FAILED: .*was stopped/)
    await expect.poll(() => app.entity('spinner', 'a').hang!(1)).toBe('timed-out')
    expect(second.signalCode).toBeNull()
  })

  it('is the only one killed by a command that takes memory, although that precedes the time limit', async () => {
    const first = await startHost('memory', 20_000)
    const app = await openHere('memory')
    const call = errorOf(app.entity('spinner', 'a').fill!(600_000))
    await expect.poll(() => countBlockingHandlers('memory')).toBe(1)
    expect(first.log()).not.toContain('did not return')
    first.kill('SIGKILL')
    await startHost('memory', 2_000)
    await call
    expect(await errorOf(app.entity('spinner', 'b').fill!(700_000))).toMatch(/^COMMAND_FAILED: .*was stopped/)
  })

  it('does not keep a command listed that takes memory and returns', async () => {
    await startHost('returns', 10_000)
    const call = (await openHere('returns')).entity('spinner', 'a').fill!(4_000)
    await expect.poll(() => countBlockingHandlers('returns')).toBe(1)
    await call
    await expect.poll(() => countBlockingHandlers('returns')).toBe(0)
  })

  it('evaluates a view for the caller that the CLI names', async () => {
    const model = { shards: 1, initialState: () => ({}), events: {} }
    await openHere('viewer', [
      entity('mirror', model, { commands: {}, views: { me: { perCaller: ({ caller }) => caller } } }),
    ])
    expect((await holdfast('entity query mirror/a me --as ann --app viewer')).json).toEqual(['ann'])
  })

  it('is killed by a workflow definition that never returns, which its replacement does not run again', async () => {
    const host = await startHost('define', 2_000)
    const start = errorOf((await openHere('define')).start('endless'))
    await once(host, 'exit')
    await startHost('define')
    expect(await start).toMatch(/^COMMAND_FAILED: .*the command start of endless.* is quarantined/)
  })

  it('is killed by a load that never returns, but its replacement is not', async () => {
    const host = await startHost('hang', 2_000)
    const app = await openHere('hang')
    const call = errorOf(app.entity('spinner', 'unloadable').ping!())
    expect(await once(host, 'exit')).toEqual([null, 'SIGKILL'])
    await startHost('hang')
    expect(await call).toMatch(/spinner\/unloadable is suspended: its code did not return within 2000 ms/)
    expect((await holdfast('entity list --suspended')).out).toBe('spinner/unloadable\n')
    expect((await holdfast('entity resume spinner/unloadable --app hang')).out).toBe('resumed\n')
    expect(await app.entity('spinner', 'unloadable').ping!()).toBe('pong')
  })

  it('is not killed while it is stopped, if the inspector was opened after its start', async () => {
    const host = await startHost('debug', 1_000)
    host.send('inspect')
    await once(host, 'message')
    expect(await (await openHere('debug')).entity('spinner', 'a').pause!()).toBe('timed-out')
    expect(host.signalCode).toBeNull()
  })

  it('is the only one killed by a task that loops forever, and names the task', async () => {
    const hosts = await Promise.all(upTo(3).map(() => startHost('loop', 2_000)))
    const run = await (await openHere('loop')).start('bad', 'loop', { id: 'r' })
    expect(await errorOf(run.result())).toMatch(/^STUCK.*blocked the event loop for 2000 ms/)
    const killed = () => hosts.filter(({ signalCode }) => signalCode !== null).map(({ log }) => log())
    await expect.poll(killed).toEqual([expect.stringContaining('task brief@1 of bad/r blocked the event loop')])
  })

  it('runs a task once although it computes for 4 s', async () => {
    const hosts = await Promise.all(upTo(2).map(() => startHost('compute', 2_000)))
    await (await (await openHere('compute')).start('bad', 'compute')).result()
    expect(hosts.flatMap(({ log }) => log().match(/computing/g) ?? [])).toHaveLength(1)
  })

  it.each([
    ['exit', 'task long@1 of bad/r ended the process with exit code 3'],
    ['exec', 'a synchronous system call, probably of a task or consumer, blocked the event loop'],
    ['hide', 'probably of a task or consumer, blocked the event loop'],
  ])('explains why it ends when a task calls %s', async (how, line) => {
    const host = await startHost(how, 2_000, 3_000)
    const closed = once(host, 'close')
    host.send(how)
    await closed
    expect(host.log()).toContain(line)
  })

  it('survives the unhandled rejections of consumers and tasks, but not those of other code', async () => {
    const host = await startHost('careless')
    const app = await openHere('careless')
    await app.entity(List, 'a').add(1)
    await expect.poll(host.log).toMatch(/consumer careless .*list\/a.* did not await a promise.*stray/)
    expect(await errorOf((await app.start('bad', 'reject', { id: 'r' })).result())).toMatch(/^STUCK.*stray/)
    for (const command of ['describe', 'history'])
      expect((await holdfast(`workflow ${command} bad/r --app careless`)).out).toMatch(
        /Error: stray\n +at .*host-program/,
      )
    host.send('reject')
    expect(await once(host, 'close')).toEqual([1, null])
    expect(host.log()).toContain('not from a handler')
  })

  it('leaves the app when its `await using` scope ends', async () => {
    const hostCount = async () => (await readAppRegistry(cluster.db, 'scoped')).hosts.size
    {
      await using _app = await createApp(cluster.db, { name: 'scoped', entities: [List], watchdogTimeout: '2m' })
      expect(await hostCount()).toBe(1)
    }
    expect(await hostCount()).toBe(0)
  })

  it('starts even if the nodes are briefly unavailable', async () => {
    vi.spyOn(cluster.db.cluster, 'status').mockRejectedValueOnce(new HoldfastError('UNAVAILABLE', 'no node answered'))
    const app = await createApp(cluster.db, {
      name: 'patient',
      modules: [List],
      timeout: 120_000,
      watchdogTimeout: 120_000,
    })
    await app.close()
  })

  it('does not listen outside loopback without TLS or the insecure option', async () => {
    const opened = createApp(cluster.db, { name: 'far', modules: [List], listen: '192.0.2.1:7900' })
    expect(await errorOf(opened)).toMatch(/^INVALID_ARGUMENT: .*set insecure: true/)
  })
})

describe('the command line', () => {
  // Each test continues where the one before it ended.
  describe('with one entity', () => {
    const inApp = (line: string) => holdfast(`${line} --app cli`)
    let app: App
    beforeAll(async () => {
      app = await createApp(cluster.db, { name: 'cli', modules: [List], timeout: 120_000, watchdogTimeout: 0 })
    })
    afterAll(() => app.close())

    it('prints the reply of a command', async () => {
      expect((await inApp('entity call list/a add {"n":9007199254740993} --as ann')).json).toEqual([1])
    })

    it('prints the rejection of a command', async () => {
      expect(await inApp('entity call list/a reject -7')).toMatchObject({ exit: 5, err: 'rejected: NO -7\n' })
    })

    it('prints a view without rounding large integers', async () => {
      expect((await inApp('entity query list/a items')).json).toEqual([[{ n: { $bigint: '9007199254740993' } }]])
    })

    it('prints the state at an earlier revision', async () => {
      expect((await inApp('entity get list/a --revision 0')).json).toEqual([{ revision: 0, state: { items: [] } }])
    })

    it('prints the history with callers, events, replies and rejections', async () => {
      expect((await inApp('entity history list/a')).out).toMatch(
        /^1 \S+Z call add by ann\n +event added .*\n +reply 1\n2 \S+Z call reject\n +rejected NO -7\n$/,
      )
    })

    it('lists the entities of a type', async () => {
      expect((await inApp('entity list list')).out).toBe('list/a\n')
    })

    it('lists the hosts with their types', async () => {
      expect((await inApp('host list')).out).toMatch(new RegExp(`\\ncli +${app.host} +127.0.0.1:.* list\\n$`))
    })

    it("checks the app's rows", async () => {
      expect((await holdfast('app check cli')).out).toBe('entities: 1, commits: 2, problems: 0, warnings: 0\n')
    })

    it('shows what a rebuild would give with --dry-run', async () => {
      expect(JSON.parse((await inApp('entity rebuild list/a --dry-run --from 1')).out)).toMatchObject({ revision: 2 })
    })

    it('deletes the entity, and records that in its history', async () => {
      expect((await inApp('entity delete list/a')).out).toBe('deleted\n')
      expect((await inApp('entity history list/a')).out).toMatch(/\n3 \S+Z operator\n +entity deleted\n$/)
    })

    it.each(['get', 'delete'])('exits with 1 from entity %s once the entity is deleted', async (command) => {
      expect((await inApp(`entity ${command} list/a`)).exit).toBe(1)
    })
  })

  it('explains invalid arguments', async () => {
    await Promise.all([openHere('one', [List]), openHere('two', [List])])
    expect(await holdfast('entity get list/z --app one')).toMatchObject({
      exit: 1,
      err: 'not found: list/z does not exist\n',
    })
    expect((await holdfast('entity get list/a')).err).toMatch(/one.*two.*choose one with --app/)
    expect((await holdfast('entity list lost --app one')).err).toMatch(/the entity type is "lost"; expected list/)
    expect((await holdfast('entity call list/a add ann')).err).toMatch(/argument 1 is "ann"; expected JSON/)
    expect((await holdfast('app check three')).err).toMatch(/the app is "three"; expected .*one/)
  })
})

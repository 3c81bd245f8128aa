import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { callOf } from '../../bench/lib/load.js'
import { SyncDelay } from '../../bench/lib/sync-delay/sync-delay.js'
import { systems } from '../../bench/lib/systems.js'
import { Scope } from '../../jepsen-like-tests/runner/command.js'

const installed = systems.filter((system) => system.isInstalled?.() !== false)

// Only Linux has seccomp.
describe.skipIf(process.platform !== 'linux')('the emulated sync delay', { timeout: 120_000 }, () => {
  const scope = new Scope()
  let delay: SyncDelay
  beforeAll(async () => {
    delay = await SyncDelay.create(scope)
  })
  afterAll(() => scope.close())

  it.each(installed)('holds up every put of $name', async (system) => {
    const { client, stop } = await system.start(scope, { wrapper: delay.wrapper })
    onTestFinished(stop)
    expect(await delay.countSerialSyncs(system.name, callOf(client, 'put'))).toBeGreaterThanOrEqual(1)
  })

  it('detects a program that does not sync', async () => {
    const [program, ...args] = delay.wrapper
    // One process answers all writes, because starting one can take a busy machine longer than the delay.
    const cat = spawn(program!, [...args, 'cat'])
    onTestFinished(() => void cat.stdin.end())
    const write = () => {
      cat.stdin.write('x')
      return once(cat.stdout, 'data')
    }
    await expect(delay.countSerialSyncs('cat', write)).rejects.toThrow('although a sync takes 50 ms')
  })
})

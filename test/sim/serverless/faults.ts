import { HoldfastError } from '../../../src/common/base/errors.js'
import type { Machine } from './machine.js'
import type { Platform } from './platform.js'

/** Starts a fault, and returns the function that ends it. */
type Fault = (platform: Platform, machine: Machine) => () => unknown

export const FAULTS: Readonly<Record<string, Fault>> = {
  'runner killed': (platform, machine) => {
    machine.crash()
    return () => platform.addMachine()
  },
  'runner restarted': (platform, machine) => {
    const closed = machine.close()
    return () => closed.then(() => platform.addMachine())
  },
  'runner paused': (_, { process }) => {
    process.pause()
    return () => process.resume()
  },
  'runner paused before writing a plan': ({ machines }) => {
    let paused: Machine | undefined
    for (const machine of machines) {
      machine.beforeCall = (method, argument) => {
        if (paused !== undefined || method !== 'batch' || !JSON.stringify(argument).includes('"plan"')) return
        paused = machine
        machine.process.pause()
        return new Promise<void>((resolve) => machine.process.enter(resolve))
      }
    }
    return () => {
      for (const machine of machines) machine.beforeCall = () => {}
      paused?.process.resume()
    }
  },
  'runner partitioned': (_, machine) => machine.partition(),
  'reads of runners fail': ({ machines }) => {
    for (const machine of machines) {
      machine.beforeCall = (method, key) =>
        method === 'get' || (method === 'getEntry' && `${key}`.includes('manifests'))
          ? Promise.reject(new HoldfastError('UNAVAILABLE', 'on purpose'))
          : undefined
    }
    return () => {
      for (const machine of machines) machine.beforeCall = () => {}
    }
  },
  'hosts killed': (_, { children }) => {
    for (const child of children) child.kill('on purpose')
    return () => {}
  },
  'hosts paused': (_, { children }) => {
    const hosts = [...children].flatMap(({ host }) => host ?? [])
    for (const host of hosts) host.pause()
    return () => hosts.map((host) => host.resume())
  },
  'leader killed': ({ cluster }) => {
    const node = cluster.busiestNode() ?? 1
    cluster.crash(node)
    return () => cluster.restart(node)
  },
  'leader paused': ({ cluster }) => {
    const node = cluster.busiestNode() ?? 1
    cluster.pause(node)
    return () => cluster.resume(node)
  },
}

/** Injects one random fault after another while `isWanted` holds. Many outlast the expiry of a runner. */
export async function injectFaults(platform: Platform, isWanted: () => boolean): Promise<void> {
  const { random } = platform
  while (isWanted()) {
    const [name, inject] = random.pick(Object.entries(FAULTS))
    platform.count(`fault: ${name}`)
    const end = inject(platform, random.pick(platform.machines))
    await platform.sleep(random.between(0, 11_000))
    await end()
    await platform.sleep(random.between(0, 1_000))
  }
}

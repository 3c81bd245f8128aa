import { cpuSecondsWithChildren } from '../process-stats.js'
import type { Service } from './service.js'

/** What a service has used in a phase. */
export interface Usage {
  readonly seconds: number
  readonly appCpuMs: number
  readonly storeCpuMs: number
  /** What one replica has appended to its write-ahead log. */
  readonly walBytes: number
}

/** Measures a service from outside while `action` runs, in the same way for every system. */
export async function measureUsage<T>(service: Service, action: () => Promise<T>): Promise<Usage & { result: T }> {
  const before = await totalsOf(service)
  const result = await action()
  const after = await totalsOf(service)
  return {
    seconds: after.seconds - before.seconds,
    appCpuMs: after.appCpuMs - before.appCpuMs,
    storeCpuMs: after.storeCpuMs - before.storeCpuMs,
    walBytes: after.walBytes - before.walBytes,
    result,
  }
}

async function totalsOf({ appPid, storePids, walBytes }: Service): Promise<Usage> {
  return {
    seconds: performance.now() / 1_000,
    appCpuMs: 1_000 * cpuSecondsWithChildren([appPid]),
    storeCpuMs: 1_000 * cpuSecondsWithChildren(storePids),
    walBytes: await walBytes(),
  }
}

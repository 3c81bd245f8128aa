import { stat } from 'node:fs/promises'
import { Cgroup, whyNoCgroup } from './cgroup.js'

/** Why disks can't be slowed down on this machine; null if they can. */
export function whyNoSlowDisks(): Promise<string | null> {
  return whyNoCgroup('blkio')
}

/**
 * Throttles a process's write requests to the disk that holds `path`. An fsync needs two or more of them. Resolves to a
 * function that removes the limit.
 */
export async function slowDisk(options: {
  pid: number
  path: string
  writesPerSecond: number
}): Promise<() => Promise<void>> {
  const { dev } = await stat(options.path)
  const limit = `${deviceOf(dev)} ${options.writesPerSecond}`
  const group = await Cgroup.create('blkio', { 'blkio.throttle.write_iops_device': limit })
  await group.addProcess(options.pid)
  return () => group.remove()
}

/** Major and minor number of a device, from the kernel's combined form. */
export function deviceOf(dev: number): string {
  const bits = BigInt(dev)
  const major = ((bits >> 8n) & 0xfffn) | ((bits >> 32n) & 0xfffff000n)
  const minor = (bits & 0xffn) | ((bits >> 12n) & 0xffffff00n)
  return `${major}:${minor}`
}

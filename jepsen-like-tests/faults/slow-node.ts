import { Cgroup, whyNoCgroup } from './cgroup.js'

const PERIOD_US = 100_000

/** Why processes can't be slowed down on this machine; null if they can. */
export function whyNoSlowNodes(): Promise<string | null> {
  return whyNoCgroup('cpu')
}

/** Limits the process to this share of one core until the returned function is called. */
export async function slowNode({ pid, percent }: { pid: number; percent: number }): Promise<() => Promise<void>> {
  const group = await Cgroup.create('cpu', {
    'cpu.cfs_period_us': String(PERIOD_US),
    'cpu.cfs_quota_us': String((PERIOD_US * percent) / 100),
  })
  await group.addProcess(pid)
  return () => group.remove()
}

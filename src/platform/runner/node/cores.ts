/** Measures how much CPU time this process and its children could still get, on a machine or in a container. */
import { readFileSync } from 'node:fs'
import { cpus } from 'node:os'
import { posix } from 'node:path'
import type { Clock } from '../../../common/base/ports.js'

/** Shorter samples would mistake the start of a process, or a garbage collection, for load. */
const SAMPLE_MS = 3_000

/** What the meter reads of the operating system. */
interface CpuSources {
  /** Returns null if the file cannot be read, as on any system except Linux. */
  readFile(path: string): string | null
  /** For each core of the machine, for how long it has been idle since the boot. */
  idleMsByCore(): number[]
}

const systemSources: CpuSources = {
  readFile(path) {
    try {
      return readFileSync(path, 'utf8')
    } catch {
      return null
    }
  },
  idleMsByCore: () => cpus().map(({ times }) => times.idle),
}

/** The CPU limit of one cgroup. */
interface Quota {
  readonly cores: number
  /** The CPU time that all its processes have used so far. */
  readonly usedMs: number
}

interface Sample {
  readonly atMs: number
  /** The sum over the cores on which this process may run. Null if the system does not tell. */
  readonly idleMs: number | null
  /** By the cgroup's path. */
  readonly quotas: ReadonlyMap<string, Quota>
}

/**
 * Counts idle cores: those on which this process may run, as far as the limits of its cgroups let it use them. The load
 * of all processes counts, such as that of a node on the same machine.
 */
export class CoreMeter {
  readonly #clock: Pick<Clock, 'monotonicMs'>
  readonly #sources: CpuSources
  #last: Sample
  #idleCores: number | undefined

  constructor(clock: Pick<Clock, 'monotonicMs'>, sources = systemSources) {
    this.#clock = clock
    this.#sources = sources
    this.#last = this.#sample()
  }

  /** The average over the last few seconds. Undefined at first, and if the system does not tell. */
  idleCores(): number | undefined {
    if (this.#clock.monotonicMs() - this.#last.atMs < SAMPLE_MS) return this.#idleCores
    const sample = this.#sample()
    this.#idleCores = idleCoresBetween(this.#last, sample)
    this.#last = sample
    return this.#idleCores
  }

  #sample(): Sample {
    const isAllowed = allowedCores(this.#sources)
    const idle = this.#sources.idleMsByCore().filter((_, core) => isAllowed(core))
    // Some sandboxes list no cores, or only zeros for them.
    const idleMs = idle.reduce((sum, ms) => sum + ms, 0) || null
    return { atMs: this.#clock.monotonicMs(), idleMs, quotas: readQuotas(this.#sources) }
  }
}

function idleCoresBetween(before: Sample, after: Sample): number | undefined {
  const elapsedMs = after.atMs - before.atMs
  const bounds = before.idleMs === null || after.idleMs === null ? [] : [(after.idleMs - before.idleMs) / elapsedMs]
  for (const [path, { cores, usedMs }] of after.quotas) {
    const usedBeforeMs = before.quotas.get(path)?.usedMs ?? usedMs
    bounds.push(cores - (usedMs - usedBeforeMs) / elapsedMs)
  }
  return bounds.length === 0 ? undefined : Math.max(0, Math.round(10 * Math.min(...bounds)) / 10)
}

/** Reads the affinity that `taskset` or a cpuset has given this process, such as `0-3,8`. */
function allowedCores({ readFile }: CpuSources): (core: number) => boolean {
  const list = /^Cpus_allowed_list:\s*(\S+)/m.exec(readFile('/proc/self/status') ?? '')?.[1]
  if (list === undefined) return () => true
  const ranges = list.split(',').map((range) => range.split('-').map(Number))
  return (core) => ranges.some(([first = 0, last = first]) => first <= core && core <= last)
}

/**
 * Reads the limits of this process's cgroup and of all its ancestors. A container may see its own cgroup as the root
 * while `/proc` shows the full path, so folders that do not exist are skipped.
 */
function readQuotas(sources: CpuSources): Map<string, Quota> {
  const quotas = new Map<string, Quota>()
  const memberships = sources.readFile('/proc/self/cgroup') ?? ''
  for (const [, controllers = '', ownPath = ''] of memberships.matchAll(/^\d+:([^:\n]*):(\/.*)$/gm)) {
    if (controllers !== '' && !controllers.split(',').includes('cpu')) continue
    const readQuota = controllers === '' ? readQuotaV2 : readQuotaV1
    for (const path of withAncestors(ownPath)) {
      const quota = readQuota(sources, path)
      if (quota.cores > 0) quotas.set(path, quota)
    }
  }
  return quotas
}

function withAncestors(path: string): string[] {
  return path === '/' ? [path] : [path, ...withAncestors(posix.dirname(path))]
}

/** Without a limit, the quota is `max`, and so the cores are NaN. */
function readQuotaV2({ readFile }: CpuSources, path: string): Quota {
  const read = (name: string) => readFile(posix.join('/sys/fs/cgroup', path, name)) ?? ''
  const [quotaUs, periodUs] = read('cpu.max').split(' ')
  const usedUs = /^usage_usec (\d+)/m.exec(read('cpu.stat'))?.[1] ?? 0
  return { cores: Number(quotaUs) / Number(periodUs), usedMs: Number(usedUs) / 1e3 }
}

/** Without a limit, the quota is -1, and so the cores are negative. */
function readQuotaV1({ readFile }: CpuSources, path: string): Quota {
  const read = (controller: string, name: string) =>
    Number(readFile(posix.join('/sys/fs/cgroup', controller, path, `${controller}.${name}`)))
  return { cores: read('cpu', 'cfs_quota_us') / read('cpu', 'cfs_period_us'), usedMs: read('cpuacct', 'usage') / 1e6 }
}

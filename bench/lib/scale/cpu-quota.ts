/** Limits the CPU time of processes with Linux cgroups, so that one machine can stand in for many slow ones. */
import { existsSync, mkdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { messageOf, type Scope, SkipError } from '../../../jepsen-like-tests/runner/command.js'

/** A process that has used its quota stops until the period ends. Shorter periods give no steadier rates. */
const PERIOD_US = 100_000
const ADVICE = 'run this as root, or under `systemd-run --user --scope -p Delegate=yes`'

/** The cgroup of this process. All others are created inside it, so that its own limits still apply. */
interface OwnCgroup {
  readonly version: 1 | 2
  readonly folder: string
}

export class CpuQuota {
  /** What each process may use, in percent of a core. */
  readonly percent: number
  readonly #parent: OwnCgroup

  private constructor(percent: number, parent: OwnCgroup) {
    this.percent = percent
    this.#parent = parent
  }

  /** Throws a `SkipError` if this process may not set quotas. */
  static open(percent: number, scope: Scope): CpuQuota {
    try {
      const parent = findOwnCgroup()
      if (parent.version === 2) enableCpuController(parent, scope)
      const quota = new CpuQuota(percent, parent)
      quota.#createCgroup('probe', scope)
      return quota
    } catch (error) {
      throw new SkipError(`CPU quotas need Linux and a writable cgroup (${messageOf(error)}): ${ADVICE}`)
    }
  }

  /** Limits all threads of a child process together, until the scope closes. */
  apply(pid: number, scope: Scope): void {
    moveProcess(pid, this.#createCgroup(String(pid), scope))
    scope.defer(`the quota of process ${pid}`, () => {
      if (existsSync(`/proc/${pid}`)) moveProcess(pid, this.#parent.folder)
    })
  }

  #createCgroup(name: string, scope: Scope): string {
    const folder = join(this.#parent.folder, `holdfast-bench-${process.pid}-${name}`)
    const quotaUs = Math.round((PERIOD_US * this.percent) / 100)
    mkdirSync(folder)
    scope.defer(folder, () => rmdirSync(folder))
    if (this.#parent.version === 1) {
      writeFileSync(join(folder, 'cpu.cfs_period_us'), String(PERIOD_US))
      writeFileSync(join(folder, 'cpu.cfs_quota_us'), String(quotaUs))
    } else {
      // A cgroup that has processes of its own can share its CPU time only with threaded children.
      writeFileSync(join(folder, 'cgroup.type'), 'threaded')
      writeFileSync(join(folder, 'cpu.max'), `${quotaUs} ${PERIOD_US}`)
    }
    return folder
  }
}

export function findOwnCgroup(): OwnCgroup {
  // Each line is `ID:CONTROLLERS:PATH`. If both versions are mounted, a controller that v1 lists is missing from v2.
  const lines = readFileSync('/proc/self/cgroup', 'utf8')
  const v1 = /^\d+:(?:\w+,)*cpu(?:,\w+)*:(.*)$/m.exec(lines)
  if (v1 !== null) return { version: 1, folder: join('/sys/fs/cgroup/cpu', v1[1]!) }
  const v2 = /^0::(.*)$/m.exec(lines)
  if (v2 !== null) return { version: 2, folder: join('/sys/fs/cgroup', v2[1]!) }
  throw new Error('the CPU controller is not mounted')
}

function enableCpuController({ folder }: OwnCgroup, scope: Scope): void {
  const path = join(folder, 'cgroup.subtree_control')
  if (readFileSync(path, 'utf8').split(/\s/).includes('cpu')) return
  writeFileSync(path, '+cpu')
  scope.defer(path, () => writeFileSync(path, '-cpu'))
}

function moveProcess(pid: number, cgroupFolder: string): void {
  writeFileSync(join(cgroupFolder, 'cgroup.procs'), String(pid))
}

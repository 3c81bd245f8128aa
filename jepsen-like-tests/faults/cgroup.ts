import { access, constants, mkdir, readFile, rmdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'

const ROOT = '/sys/fs/cgroup'
/** A process needs a moment to leave the group. */
const REMOVE_ATTEMPTS = 50
const REMOVE_EVERY_MS = 20

export type Controller = 'cpu' | 'blkio'

let groupCount = 0

/** Why this control group is not available on this machine; null if it is. */
export async function whyNoCgroup(controller: Controller): Promise<string | null> {
  if (process.platform !== 'linux') return 'control groups need Linux'
  if (process.getuid?.() !== 0) return 'control groups need root'
  try {
    await access(join(ROOT, controller, 'cgroup.procs'), constants.W_OK)
    return null
  } catch {
    return `${join(ROOT, controller)} is missing or not writable (cgroup v1 is required)`
  }
}

/** A control group with limits for its processes. */
export class Cgroup {
  readonly #parent: string
  readonly #path: string

  private constructor(controller: Controller) {
    this.#parent = join(ROOT, controller)
    this.#path = join(this.#parent, `holdfast-${process.pid}-${++groupCount}`)
  }

  /** Creates a group. `limits` maps the names of its control files to their values. */
  static async create(controller: Controller, limits: Readonly<Record<string, string>>): Promise<Cgroup> {
    const group = new Cgroup(controller)
    await mkdir(group.#path)
    try {
      for (const [file, limit] of Object.entries(limits)) await writeFile(join(group.#path, file), limit)
    } catch (error) {
      await group.remove()
      throw error
    }
    return group
  }

  /** Adds a process with all its threads. Returns whether it still existed. */
  async addProcess(pid: number): Promise<boolean> {
    return moveProcess(pid, this.#path)
  }

  /** Moves all processes out and removes the group. */
  async remove(): Promise<void> {
    for (let left = REMOVE_ATTEMPTS; ; left--) {
      const inside = await readFile(join(this.#path, 'cgroup.procs'), 'utf8')
      for (const pid of inside.split('\n').filter((line) => line !== '')) await moveProcess(Number(pid), this.#parent)
      try {
        return await rmdir(this.#path)
      } catch (error) {
        if (left === 0 || (error as NodeJS.ErrnoException).code !== 'EBUSY') throw error
        await new Promise((resolve) => setTimeout(resolve, REMOVE_EVERY_MS))
      }
    }
  }
}

async function moveProcess(pid: number, group: string): Promise<boolean> {
  try {
    await writeFile(join(group, 'cgroup.procs'), String(pid))
    return true
  } catch (error) {
    // The process has exited.
    if ((error as NodeJS.ErrnoException).code === 'ESRCH') return false
    throw error
  }
}

import { readdirSync, readFileSync } from 'node:fs'

/**
 * Returns the anonymous memory of a process in bytes: heap, stacks and buffers, without mapped files. Returns 0 if the
 * process has exited. Linux only.
 */
export function anonymousBytes(pid: number): number {
  try {
    const line = /^RssAnon:\s+(\d+) kB$/m.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))
    return line === null ? 0 : Number(line[1]) * 1024
  } catch (error) {
    if (isProcessGone(error)) return 0
    throw error
  }
}

function isProcessGone(error: unknown): boolean {
  return ['ENOENT', 'ESRCH'].includes((error as NodeJS.ErrnoException).code ?? '')
}

/** Returns the CPU time that a process has used since it started, in seconds. Linux only. */
export function cpuSeconds(pid: number): number {
  return readStat(pid).ownSeconds
}

/** Returns the CPU time of some processes and their children, running or not, in seconds. Linux only. */
export function cpuSecondsWithChildren(pids: readonly number[]): number {
  let seconds = 0
  for (const pid of readdirSync('/proc').map(Number).filter(Number.isInteger)) {
    try {
      const { parent, ownSeconds, exitedChildrenSeconds } = readStat(pid)
      if (pids.includes(pid) || pids.includes(parent)) seconds += ownSeconds + exitedChildrenSeconds
    } catch (error) {
      if (!isProcessGone(error)) throw error
    }
  }
  return seconds
}

/** Returns the processes and their running children. Linux only. */
export function withChildren(pids: readonly number[]): number[] {
  const isIncluded = (pid: number): boolean => {
    try {
      return pids.includes(pid) || pids.includes(readStat(pid).parent)
    } catch (error) {
      if (isProcessGone(error)) return false
      throw error
    }
  }
  return readdirSync('/proc').map(Number).filter(Number.isInteger).filter(isIncluded)
}

/** Returns how long and how often the running threads of some processes have had a CPU. Linux only. */
export function schedulerTotals(pids: readonly number[]): { cpuUs: number; contextSwitches: number } {
  const totals = { cpuUs: 0, contextSwitches: 0 }
  for (const pid of pids) {
    try {
      for (const thread of readdirSync(`/proc/${pid}/task`)) {
        const [runningNs, , slices] = readFileSync(`/proc/${pid}/task/${thread}/schedstat`, 'utf8').split(' ')
        totals.cpuUs += Number(runningNs) / 1_000
        totals.contextSwitches += Number(slices)
      }
    } catch (error) {
      if (!isProcessGone(error)) throw error
    }
  }
  return totals
}

function readStat(pid: number): { parent: number; ownSeconds: number; exitedChildrenSeconds: number } {
  const text = readFileSync(`/proc/${pid}/stat`, 'utf8')
  // Skip the process name, which is in parentheses and may contain spaces.
  const fields = text.slice(text.lastIndexOf(')') + 2).split(' ')
  // User time is followed by system time, both in ticks of 10 ms.
  const secondsAt = (index: number): number => (Number(fields[index]) + Number(fields[index + 1])) / 100
  return { parent: Number(fields[1]), ownSeconds: secondsAt(11), exitedChildrenSeconds: secondsAt(13) }
}

/**
 * Returns the bytes that a process has passed to write calls (sockets included), and the bytes of page cache that it
 * has dirtied. The kernel counts a large page whole each time, so the latter can far exceed the former. Linux only.
 */
export function writtenBytes(pid: number): { written: number; dirtied: number } {
  const text = readFileSync(`/proc/${pid}/io`, 'utf8')
  return { written: Number(/^wchar: (\d+)$/m.exec(text)![1]), dirtied: Number(/^write_bytes: (\d+)$/m.exec(text)![1]) }
}

/** Samples the anonymous memory of processes periodically, to find its peak. */
export class MemorySampler {
  readonly #pids: () => readonly number[]
  readonly #peaks = new Map<number, number>()
  readonly #timer: NodeJS.Timeout

  constructor(pids: () => readonly number[], intervalMs = 200) {
    this.#pids = pids
    this.#timer = setInterval(() => this.#sample(), intervalMs)
  }

  /** Returns the largest sample of any process since the previous call, in bytes. */
  takePeak(): number {
    this.#sample()
    const peak = Math.max(...this.#peaks.values())
    this.#peaks.clear()
    return peak
  }

  stop(): void {
    clearInterval(this.#timer)
  }

  #sample(): void {
    for (const pid of this.#pids()) this.#peaks.set(pid, Math.max(this.#peaks.get(pid) ?? 0, anonymousBytes(pid)))
  }
}

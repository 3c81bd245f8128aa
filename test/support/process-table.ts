import { execFileSync } from 'node:child_process'

/** Lists the machine's processes, without those that have ended and only wait to be reaped. */
function processTable(): { pid: number; parent: number }[] {
  const lines = execFileSync('ps', ['-A', '-o', 'pid=,ppid=,stat='], { encoding: 'utf8' }).trim().split('\n')
  return lines
    .map((line) => line.trim().split(/ +/))
    .filter(([, , state]) => !state!.startsWith('Z'))
    .map(([pid, parent]) => ({ pid: Number(pid), parent: Number(parent) }))
}

export function descendantsOf(ancestor: number, table = processTable()): number[] {
  return table.filter(({ parent }) => parent === ancestor).flatMap(({ pid }) => [pid, ...descendantsOf(pid, table)])
}

export function haveEnded(pids: readonly number[]): boolean {
  return !processTable().some(({ pid }) => pids.includes(pid))
}

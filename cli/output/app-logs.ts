import type { LogLine } from '../../src/platform/deploy/logs.js'
import { printable } from './printable.js'

/** Formats a line without its time. Further lines of the text are indented, so that they cannot pose as entries. */
export function formatLogLine({ host, level, run, task, root, text }: LogLine): string {
  const runs = root === undefined ? run : `${root} > ${run}`
  const origin = run === undefined ? '' : ` [${task === undefined ? runs : `${runs} ${task}`}]`
  const lines = `${host} ${level.toUpperCase()}${origin} ${text}`.replaceAll('\t', '  ').split(/\r?\n/)
  return lines.map(printable).join('\n  ')
}

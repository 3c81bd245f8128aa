import cliProgress from 'cli-progress'
import type { Terminal } from './terminal.js'

export interface Progress {
  update(done: { readonly bytes: number; readonly rows: number }): void
  stop(): void
}

const silent: Progress = { update() {}, stop() {} }

/** Shows a progress bar, if standard error is a terminal and `totalBytes` is known. */
export function startProgress(terminal: Terminal, { totalBytes }: { totalBytes: number | null }): Progress {
  if (!terminal.stderrIsTty || totalBytes === null) return silent
  const bar = new cliProgress.SingleBar({
    format: '{bar} {percentage}%  {rows} rows  {eta_formatted} left',
    barCompleteChar: '#',
    barIncompleteChar: '.',
    clearOnComplete: true,
    stream: process.stderr,
  })
  bar.start(totalBytes, 0, { rows: 0 })
  return {
    update: ({ bytes, rows }) => bar.update(bytes, { rows }),
    stop: () => bar.stop(),
  }
}

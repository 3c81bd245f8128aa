import { constants } from 'node:os'

const SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const
/** One Ctrl-C may arrive twice, from the terminal and from npm. Signals within this time count as one. */
const SAME_SIGNAL_MS = 1_000
/** The exit code that shells use for a command ended by Ctrl-C. */
export const EXIT_INTERRUPTED = 130

/**
 * Runs `action` with a signal that Ctrl-C or SIGTERM aborts, so that it can stop cleanly. A second Ctrl-C calls `force`,
 * which by default exits the process.
 */
export async function interruptible<T>(
  action: (signal: AbortSignal) => Promise<T>,
  force: () => void = () => process.exit(EXIT_INTERRUPTED),
): Promise<T> {
  const controller = new AbortController()
  let firstSignalMs: number | undefined
  const onSignal = () => {
    firstSignalMs ??= performance.now()
    if (performance.now() - firstSignalMs > SAME_SIGNAL_MS) force()
    controller.abort()
  }
  for (const signal of SIGNALS) process.on(signal, onSignal)
  try {
    return await action(controller.signal)
  } finally {
    // After an interrupt the listeners stay, so that a duplicate signal cannot cut off the remaining output.
    if (!controller.signal.aborted) for (const signal of SIGNALS) process.off(signal, onSignal)
  }
}

/**
 * Lets the signals end the process whenever no command handles them. That is their default action, but the kernel does
 * not apply it to PID 1 of a container.
 */
export function restoreDefaultActionsInPid1(): void {
  if (process.pid !== 1) return
  for (const signal of SIGNALS) {
    // Run first, because listeners added with `once` can no longer be counted after they have run.
    process.prependListener(signal, () => {
      if (process.listenerCount(signal) === 1) process.exit(128 + constants.signals[signal])
    })
  }
}

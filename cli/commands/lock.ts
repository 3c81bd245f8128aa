import type { ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { constants } from 'node:os'
import type { Command } from 'commander'
import { spawnCommandGroup } from '../../src/app/process/process-group.js'
import type { Holdfast, KeyInput, Lock } from '../../src/client/index.js'
import { onAbort } from '../../src/common/base/abort.js'
import { HoldfastError } from '../../src/common/base/errors.js'
import { limits } from '../../src/common/base/limits.js'
import { clusterCommand } from '../command.js'
import { type Context, ignoreUnavailable, withCluster } from '../context.js'
import { expectWritable } from '../data/write-guard.js'
import { type ClusterOptions, duration, rawOption } from '../input/arguments.js'
import { parseKey } from '../input/keys.js'
import type { Terminal } from '../output/terminal.js'

const FORWARDED_SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGQUIT', 'SIGUSR1', 'SIGUSR2', 'SIGWINCH'] as const
const TTL_MS_DEFAULT = 10_000
/** A fifth of the TTL is left when the holder gives up. The command may use half of that to stop. */
const GRACE_TTL_FRACTION = 0.1
/** Shells report a command that a signal has ended as this number plus the signal's. */
const EXIT_SIGNAL_BASE = 128

interface LockOptions extends ClusterOptions {
  readonly raw?: true
  readonly ttl?: number
  readonly wait?: number
}

export function lockCommand(context: Context): Command {
  return clusterCommand('lock', {
    details: `
Waits for the lock, runs the command with the fencing token in HOLDFAST_LOCK_TOKEN, releases the
lock, and exits with the command's exit code. If the lock is lost, the command and its children get
SIGTERM, and SIGKILL a tenth of the TTL later; the exit code is then 4. If the lock is taken, the
exit code is 1 with --wait 0, and 3 after a longer --wait.`,
    examples: ['holdfast lock locks/migrate -- npm run migrate', 'holdfast lock locks/report --wait 0 -- ./report.sh'],
    json: false,
  })
    .argument('<key>', 'the key of the lock')
    .argument('<command...>', 'the program and its arguments, after --')
    .option(
      '--ttl <duration>',
      'how long the lock remains if this process dies (default: 10s)',
      duration({ minMs: 1_000, maxMs: 86_400_000 }),
    )
    .option(
      '--wait <duration>',
      'give up after this time (default: never)',
      duration({ minMs: 0, maxMs: limits.timeoutMsMax }),
    )
    .addOption(rawOption())
    .action(async (keyText: string, command: string[], options: LockOptions) => {
      const key = parseKey(keyText, options)
      const { ttl = TTL_MS_DEFAULT, wait } = options
      context.exitCode = await withCluster(context, options, async (db) => {
        await expectWritable(db, key)
        const lock = await acquire(db, key, { ttl, wait })
        if (lock === undefined) throw new HoldfastError('CONDITION_FAILED', `the lock ${keyText} has another holder`)
        try {
          return await runHolding(lock, command, { terminal: context.terminal, graceMs: ttl * GRACE_TTL_FRACTION })
        } finally {
          await ignoreUnavailable(() => lock.release())
        }
      })
    })
}

function acquire(db: Holdfast, key: KeyInput, { ttl, wait }: { ttl: number; wait: number | undefined }) {
  if (wait === 0) return db.tryLock(key, { ttl })
  return db.lock(key, wait === undefined ? { ttl } : { ttl, timeout: wait })
}

/** Runs the command in a process group of its own, which does not outlive the lock even if this process is killed. */
async function runHolding(
  lock: Lock,
  command: readonly string[],
  { terminal, graceMs }: { terminal: Terminal; graceMs: number },
): Promise<number> {
  let child: ChildProcess | undefined
  const signalGroup = (signal: NodeJS.Signals): void => {
    try {
      if (child?.pid !== undefined) process.kill(-child.pid, signal)
    } catch {
      // All of its processes have exited.
    }
  }
  let killTimer: NodeJS.Timeout | undefined
  const unsubscribe = onAbort(lock.signal, () => {
    signalGroup('SIGTERM')
    killTimer = setTimeout(signalGroup, graceMs, 'SIGKILL')
  })
  for (const signal of FORWARDED_SIGNALS) process.on(signal, signalGroup)
  // Ctrl-Z would stop the renewals, but not the command, which would then run beside the next holder.
  const refuseToSuspend = () => terminal.note('holdfast lock cannot be suspended, because it must renew the lock\n')
  process.on('SIGTSTP', refuseToSuspend)
  try {
    child = spawnCommandGroup(command, { ...terminal.env, HOLDFAST_LOCK_TOKEN: String(lock.token) })
    const [code, signal] = (await once(child, 'exit')) as [number | null, NodeJS.Signals]
    if (!lock.signal.aborted) return code ?? EXIT_SIGNAL_BASE + constants.signals[signal]
    throw new HoldfastError('OUTCOME_UNKNOWN', `the command was stopped, because ${lock.signal.reason.message}`)
  } finally {
    // What the command has left running must be gone before the lock is released.
    signalGroup('SIGKILL')
    process.off('SIGTSTP', refuseToSuspend)
    unsubscribe()
    clearTimeout(killTimer)
    for (const signal of FORWARDED_SIGNALS) process.off(signal, signalGroup)
  }
}

// npm run jepsen -- rolling-restart [--rounds N] [--missed-mb N] [--from COMMIT] [--to COMMIT]
import { buildCommit, THIS_BUILD } from '../cluster/builds.js'
import { runCommand } from '../runner/command.js'
import { RollingRestart } from '../runs/rolling-restart.js'

const CALL_TIMEOUT_MS = 5_000

await runCommand(
  {
    name: 'jepsen -- rolling-restart',
    about: 'Gracefully restarts each of three nodes under load. No call may fail or exceed the latency limit.',
    settings: {
      rounds: { value: 3, min: 1, max: 1_000, about: 'restarts of every node' },
      callers: { value: 64, min: 1, max: 4_096, about: 'concurrent calls, half of them reads' },
      'think-ms': { value: 5, min: 0, max: 10_000, about: 'pause of a caller between two calls' },
      'max-latency-ms': { value: 500, min: 1, max: 60_000, about: 'longest time a call may take' },
      'missed-mb': { value: 0, min: 0, max: 10_000, about: 'megabytes that the first node of each round misses' },
      from: { value: '', about: 'the commit that creates the cluster, instead of this checkout' },
      to: { value: '', about: 'the commit that restarted nodes run, instead of this checkout' },
    },
    secondsMax: ({ rounds, 'missed-mb': missedMb }) => 600 + rounds * (180 + missedMb),
  },
  async (settings, scope) => {
    const { rounds, callers, 'think-ms': thinkMs, 'max-latency-ms': latencyMsMax, 'missed-mb': missedMb } = settings
    const buildOf = async (commit: string) => (commit === '' ? THIS_BUILD : buildCommit(commit, scope))
    const from = await buildOf(settings.from)
    const build = await buildOf(settings.to)
    const run = await RollingRestart.create({ scope, callers, thinkMs, timeoutMs: CALL_TIMEOUT_MS, build: from })
    for (let round = 1; round <= rounds; round++) {
      if (missedMb === 0) await run.round(build)
      else await run.roundWithBacklog({ build, missedBytes: missedMb * 1e6, downMs: 2 * CALL_TIMEOUT_MS })
    }
    return run.finish(latencyMsMax)
  },
)

// npm run jepsen -- rolling-restart [--rounds N]
import { runCommand } from '../runner/command.js'
import { RollingRestart } from '../runs/rolling-restart.js'

await runCommand(
  {
    name: 'jepsen -- rolling-restart',
    about: 'Gracefully restarts each of three nodes under load. No call may fail or exceed the latency limit.',
    settings: {
      rounds: { value: 3, min: 1, max: 1_000, about: 'restarts of every node' },
      callers: { value: 64, min: 1, max: 4_096, about: 'concurrent calls, half of them reads' },
      'think-ms': { value: 5, min: 0, max: 10_000, about: 'pause of a caller between two calls' },
      'max-latency-ms': { value: 500, min: 1, max: 60_000, about: 'longest time a call may take' },
    },
    secondsMax: ({ rounds }) => 120 + rounds * 180,
  },
  async ({ rounds, callers, 'think-ms': thinkMs, 'max-latency-ms': latencyMsMax }, scope) => {
    const run = await RollingRestart.create({ scope, callers, thinkMs, timeoutMs: 5_000 })
    for (let round = 1; round <= rounds; round++) await run.round()
    return run.finish(latencyMsMax)
  },
)

// npm run jepsen -- rolling-restart [--rounds N]
import { runCommand } from '../runner/command.js'
import { RollingRestart } from '../runs/rolling-restart.js'

await runCommand(
  {
    name: 'jepsen -- rolling-restart',
    about:
      'Restarts each of three nodes in order (SIGTERM) under load: no call may fail, none may take longer than the limit.',
    settings: {
      rounds: { value: 3, min: 1, max: 1_000, about: 'restarts of every node' },
      callers: { value: 64, min: 1, max: 4_096, about: 'concurrent calls, half of them reads' },
      'think-ms': { value: 5, min: 0, max: 10_000, about: 'pause of a caller between two calls' },
      'bar-ms': { value: 500, min: 1, max: 60_000, about: 'longest time a call may take' },
    },
    secondsMax: ({ rounds }) => 120 + rounds * 180,
  },
  async ({ rounds, callers, 'think-ms': thinkMs, 'bar-ms': barMs }, scope) => {
    const run = await RollingRestart.begin({ scope, callers, thinkMs, deadlineMs: 5_000 })
    for (let round = 1; round <= rounds; round++) await run.round()
    return run.finish(barMs)
  },
)

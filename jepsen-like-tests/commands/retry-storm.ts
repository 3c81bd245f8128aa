// npm run jepsen -- retry-storm [--seconds N]
import { runCommand } from '../runner/command.js'
import { seeded } from '../runner/random.js'
import { RetryStorm } from '../runs/retry-storm.js'

await runCommand(
  {
    name: 'jepsen -- retry-storm',
    about: 'Drops replies to clients by closing their connections, and checks that no retried write is applied twice.',
    settings: {
      seconds: { value: 600, min: 1, max: 86_400, about: 'duration' },
      callers: { value: 64, min: 4, max: 1_024, about: 'concurrent calls' },
      percent: { value: 20, min: 1, max: 50, about: 'percentage of lost reply messages' },
      seed: { value: 1, min: 1, max: 2 ** 31, about: 'determines the lost replies' },
    },
    secondsMax: ({ seconds }) => seconds + 180,
  },
  async ({ seconds, callers, percent, seed }, scope) => {
    const storm = await RetryStorm.create({ scope, callers, percent, random: seeded(seed) })
    storm.start()
    await new Promise((resolve) => setTimeout(resolve, seconds * 1_000))
    await storm.finish()
    console.log(`${seconds} s: ${storm.describe()}`)
    return storm.violations
  },
)

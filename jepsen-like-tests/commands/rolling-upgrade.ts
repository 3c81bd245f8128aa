// npm run jepsen -- rolling-upgrade [--ci] [--from COMMIT] [--early runs|requests]
import { buildCommit, buildPatched, THIS_BUILD } from '../cluster/builds.js'
import { runCommand, UsageError } from '../runner/command.js'
import { EARLY_CHANGES, type EarlyChange, nextVersionPatches } from '../runs/rolling-upgrade/next-version.js'
import { runRollingUpgrade } from '../runs/rolling-upgrade/run.js'

/** How each early change shows. Any other violation does not prove that the test detects it. */
const SYMPTOMS: Record<EarlyChange, RegExp> = { runs: /is stored in format \d+/, requests: /malformed/ }

await runCommand(
  {
    name: 'jepsen -- rolling-upgrade',
    about:
      'Takes nodes, runners and self-managed hosts to the next version, back and forward again, then deploys and finalizes. ' +
      'Meanwhile callers and pages use two apps over TLS. No call may fail, and each must take effect exactly once.',
    settings: {
      from: {
        value: '',
        about: 'upgrade from this release to the checkout; by default the checkout is upgraded to a made-up version',
      },
      early: {
        value: '',
        about: `let the made-up version change its ${EARLY_CHANGES.join(' or ')} before finalizing, and pass only if the test detects that`,
      },
      'timeout-ms': { value: 10_000, min: 1_000, max: 120_000, about: 'the timeout of each call' },
      ci: 'the short form: only one node goes back, and the templates are skipped',
    },
    secondsMax: () => 1_200,
  },
  async ({ from, early: earlyName, ci, 'timeout-ms': timeoutMs }, scope) => {
    const early = EARLY_CHANGES.find((change) => change === earlyName)
    if (earlyName !== '' && (early === undefined || from !== ''))
      throw new UsageError(`--early is ${earlyName}; expected ${EARLY_CHANGES.join(' or ')}, and no --from`)
    const builds =
      from === ''
        ? { oldBuild: THIS_BUILD, newBuild: await buildPatched(scope, nextVersionPatches(early)) }
        : { oldBuild: await buildCommit(from, scope), newBuild: THIS_BUILD }
    const symptom = early && SYMPTOMS[early]
    const violations = await runRollingUpgrade({ ...builds, scope, timeoutMs, isShort: ci, symptom })
    if (early === undefined) return violations
    const detection = violations.find((violation) => SYMPTOMS[early].test(violation))
    if (detection === undefined) return [`the early change of ${early} was not detected`, ...violations]
    console.log(`detected: ${detection}`)
    return []
  },
)

/** Shows the progress of a rolling upgrade. It explains restarts, and reminds the operator to finalize. */
import { APP_FORMAT } from '../../common/base/library.js'
import type { AppHealth } from '../deploy/health.js'
import type { Content } from './html.js'
import { note, withCode } from './layout.js'

const NAMES_SHOWN = 5

/** `nodeVersions` has undefined for a node that did not answer. */
export function upgradeNote(
  nodeVersions: readonly (string | undefined)[],
  apps: readonly Pick<AppHealth, 'app' | 'format' | 'versions'>[],
): Content {
  const all = [...nodeVersions.filter((version) => version !== undefined), ...apps.flatMap(({ versions }) => versions)]
  const versions = [...new Set(all)].sort()
  if (versions.length > 1)
    return note('busy', `An upgrade is under way. Nodes and hosts run these versions of Holdfast: ${listOf(versions)}.`)
  const unfinalized = apps.filter(({ format }) => format !== undefined && format < APP_FORMAT).map(({ app }) => app)
  if (unfinalized.length === 0) return null
  const advice = `To finish it, run \`holdfast node finalize-upgrade\`, and then \`holdfast app finalize-upgrade ${unfinalized[0]}\``
  return note(
    'busy',
    withCode(`The upgrade of ${listOf(unfinalized)} is not finalized, and can still be undone. ${advice}.`),
  )
}

function listOf(names: readonly string[]): string {
  return `${names.slice(0, NAMES_SHOWN).join(', ')}${names.length > NAMES_SHOWN ? ' and others' : ''}`
}

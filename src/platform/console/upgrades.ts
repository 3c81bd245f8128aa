/** Shows the progress of a rolling upgrade. It explains restarts, and reminds the operator to finalize. */
import { APP_FORMAT, LIBRARY_VERSION } from '../../common/base/library.js'
import type { AppHealth } from '../deploy/health.js'
import { type Content, html } from './html.js'
import { note } from './layout.js'

const NAMES_SHOWN = 5

/** `nodeVersions` has undefined for a node that did not answer. */
export function upgradeNote(
  nodeVersions: readonly (string | undefined)[],
  apps: readonly Pick<AppHealth, 'app' | 'format' | 'versions'>[],
): Content {
  const ofHosts = apps.flatMap(({ versions }) => versions)
  // The console's own version counts, or hosts that all have the earlier one would look ready to be finalized.
  const versions = [...new Set([LIBRARY_VERSION, ...nodeVersions, ...ofHosts])].filter((each) => each !== undefined)
  if (versions.length > 1) {
    const running = `These versions of Holdfast are running: ${listOf(versions.sort())}`
    return note('busy', `An upgrade is under way. ${running}. Upgrade all processes before you finalize it.`)
  }
  const unfinalized = apps.filter(({ format }) => format !== undefined && format < APP_FORMAT).map(({ app }) => app)
  if (unfinalized.length === 0) return null
  const ofApps = unfinalized.slice(0, NAMES_SHOWN).map((app) => `holdfast app finalize-upgrade ${app}`)
  const commands = ['holdfast node finalize-upgrade', ...ofApps].map((each) => html`<li><code>${each}</code></li>`)
  const advice =
    'Once all nodes, runners and hosts are upgraded, finish it with these commands, which cannot be undone:'
  return note('busy', [`The upgrade of ${listOf(unfinalized)} is not finalized. ${advice}`, html`<ul>${commands}</ul>`])
}

function listOf(names: readonly string[]): string {
  return `${names.slice(0, NAMES_SHOWN).join(', ')}${names.length > NAMES_SHOWN ? ' and others' : ''}`
}

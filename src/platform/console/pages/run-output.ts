/** The output stream on the page of a run. It follows the stream because the page refreshes. */
import type { RecentOutput } from '../../../app/runtime/storage/inspect/output.js'
import { jsonOf } from '../commit-text.js'
import { type Content, html } from '../html.js'
import { dim, section } from '../layout.js'

const STEPS_SHOWN = 20

export function outputSection({ steps, isPartial }: RecentOutput): Content {
  if (steps.size === 0) return null
  const blocks = [...steps].slice(-STEPS_SHOWN).map(([step, chunks]) => {
    const text = chunks.map((chunk) => (typeof chunk === 'string' ? chunk : `${jsonOf(chunk)}\n`)).join('')
    return html`<div>${dim(step)}<pre>${text}</pre></div>`
  })
  const hint =
    (isPartial || steps.size > STEPS_SHOWN) &&
    html`<p class="dim">This is the end of the output. <code>holdfast workflow result --follow</code> prints all that is kept.</p>`
  return section('Output', [hint, html`<div class="card output"><div>${blocks}</div></div>`])
}

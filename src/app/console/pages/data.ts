import type { Version } from '../../../common/base/ids.js'
import { versionMs } from '../../../common/base/version.js'
import { keyFromJson, keyToJson } from '../../../client/data/key-json.js'
import { encodeBound } from '../../../client/data/keys.js'
import type { Entry, KeyInput } from '../../../client/index.js'
import { storedSpan } from '../../../client/scans/spans.js'
import { html } from '../html.js'
import { field, link, type Page, search, table, time, value } from '../layout.js'
import { PAGE_ROWS, type Visit } from '../visit.js'

export async function dataPage(visit: Visit): Promise<Page> {
  const text = visit.optional('prefix')
  const prefix = text?.startsWith('[') ? (visit.json('prefix', keyFromJson) as KeyInput) : text
  const start = visit.json('start', keyFromJson) as KeyInput | undefined
  const entries: Entry[] = []
  const all = prefix === undefined ? {} : { prefix }
  const { end } = storedSpan(all)
  for await (const entry of visit.db.scan({ ...(start === undefined ? all : { start }), limit: PAGE_ROWS + 1 })) {
    if (encodeBound(entry.key) < end) entries.push(entry)
  }
  const keyText = ({ key }: Entry) => JSON.stringify(keyToJson(key))
  const [next] = entries.splice(PAGE_ROWS)
  const rows = entries.map((entry) => {
    return [html`<code>${keyText(entry)}</code>`, value(entry.value), time(versionMs(entry.version as Version))]
  })
  const body = html`${search('/data', {}, field('Keys that begin with', 'prefix', text), 'Show')}
<p class="dim">Text, or a tuple such as ["user", 7]. ${link('/data', {}, 'All strings')} · ${link('/data', { prefix: '[]' }, 'All tuples')}</p>
${table(['Key', 'Value', 'Written'], rows, text === undefined ? 'No key is a string. Entities and runs are among the tuples.' : 'No such key.')}
<p>${next && link('/data', { prefix: text, start: keyText(next) }, 'More keys')}</p>`
  return { title: 'Data', body }
}

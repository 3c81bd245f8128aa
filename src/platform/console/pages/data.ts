import { keyFromJson, keyToJson } from '../../../client/data/key-json.js'
import { encodeBound } from '../../../client/data/keys.js'
import type { Entry, Holdfast, KeyInput } from '../../../client/index.js'
import { hiddenSpan, type SpanOptions, storedSpan } from '../../../client/scans/spans.js'
import type { Version } from '../../../common/base/ids.js'
import { versionMs } from '../../../common/base/version.js'
import { parseJson } from '../../../common/json/text.js'
import { field, search } from '../form-controls.js'
import { html } from '../html.js'
import { link, type Page, table, time, value } from '../layout.js'
import { type ConsoleRequest, PAGE_ROWS } from '../request.js'

/** Lists the user's keys and values, optionally under a string or tuple prefix. */
export async function dataPage(request: ConsoleRequest): Promise<Page> {
  const text = request.optional('prefix')
  const prefix = text === undefined ? undefined : parsePrefix(text)
  const start = request.json('start', keyFromJson) as KeyInput | undefined
  const entries = await readEntries(request.db, prefix, start)
  const keyText = ({ key }: Entry) => JSON.stringify(keyToJson(key))
  const [next] = entries.splice(PAGE_ROWS)
  const rows = entries.map((entry) => {
    return [html`<code>${keyText(entry)}</code>`, value(entry.value), time(versionMs(entry.version as Version))]
  })
  const ifEmpty = prefix === undefined ? 'No keys found.' : `No key begins with ${JSON.stringify(keyToJson(prefix))}.`
  const body = html`${search('/data', {}, field('Key prefix', 'prefix', text), 'Show')}
<p class="dim">Enter text, or a key as it is listed, such as ["user", 7]. The internal rows of entities, workflows and consumers are hidden.</p>
${table(['Key', 'Value', 'Last written'], rows, ifEmpty)}
<p>${next && link('/data', { prefix: text, start: keyText(next) }, 'More keys')}</p>`
  return { title: 'Data', body }
}

/** Takes a key in JSON, as the page lists it. Any other text, such as `[draft] one` or `42`, stands for itself. */
function parsePrefix(text: string): KeyInput {
  try {
    return keyFromJson(parseJson(text))
  } catch {
    return text
  }
}

/** Reads a page of entries and the first entry of the next page. `start` is given for every page except the first. */
async function readEntries(db: Holdfast, prefix?: KeyInput, start?: KeyInput): Promise<Entry[]> {
  const selection: SpanOptions = prefix === undefined ? { keyType: 'all' } : { prefix }
  const span = storedSpan(selection)
  const includeInternal = hiddenSpan(span, {}) === undefined
  const scans: SpanOptions[] = [start === undefined ? selection : { start, includeInternal }]
  // A scan with a start key covers one key type, and tuples sort after strings and bytes.
  if (prefix === undefined && start !== undefined && !Array.isArray(start)) scans.push({ keyType: 'tuple' })
  const entries: Entry[] = []
  for (const scan of scans) {
    for await (const entry of db.scan({ ...scan, limit: PAGE_ROWS + 1 })) {
      if (encodeBound(entry.key) >= span.end) return entries
      entries.push(entry)
      if (entries.length > PAGE_ROWS) return entries
    }
  }
  return entries
}

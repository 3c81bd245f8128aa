import { valueToJson } from '../../../../client/data/value-json.js'
import type { Patch } from './apply.js'

/** Returns a patch as the JSON text that a socket sends. */
export function patchToText(patch: Patch): string {
  return JSON.stringify(valueToJson(patch))
}

/** Returns the text of a patch that has the effect of all the given ones, none of which may be empty. */
export function joinPatchTexts(texts: readonly string[]): string {
  return texts.length === 1 ? texts[0]! : `[${texts.map((text) => text.slice(1, -1)).join()}]`
}

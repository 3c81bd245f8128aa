import { stringify } from 'csv-stringify/sync'
import { LineWriter } from '../output/line-writer.js'
import { OutputFile } from '../output/output-file.js'
import type { CallFailure } from './call-list.js'

/** Without a byte order mark, Excel does not read UTF-8. */
const HEADER = '\ufeffrow,id,status,code,message'
/**
 * Ids and messages come from the app's users. A spreadsheet would run a text such as `=1+1` as a formula, and so would
 * one that splits at semicolons if the text `a;=1+1` were not quoted.
 */
const AS_TEXT = { escape_formulas: true, quoted_string: true, eof: false }

/** Writes the failures of a job as CSV. */
export function writeReport(path: string, failures: Iterable<CallFailure>): Promise<void> {
  return OutputFile.writeAtomically(path, async (file) => {
    const writer = new LineWriter(file)
    await writer.write(HEADER)
    for (const { row, id, status, code, message } of failures)
      await writer.write(stringify([[row, id, status, code, message]], AS_TEXT))
    await writer.flush()
  })
}

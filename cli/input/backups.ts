import { Argument, InvalidArgumentError, Option } from 'commander'
import { type BackupKeyOptions, keyFileOf } from '../../src/server/backup/stores/open.js'
import type { Terminal } from '../output/terminal.js'

const ISO_TIME_WITH_ZONE = /^\d{4}-\d\d-\d\dT\d\d:\d\d(:\d\d(\.\d{1,3})?)?(Z|[+-]\d\d:\d\d)$/

export const locationArgument = () => new Argument('<location>', 'a folder, or s3://BUCKET/PREFIX')

export const backupKeyOption = () =>
  new Option('--backup-key <file>', 'the key from "holdfast backup create-key", or "none"').env('HOLDFAST_BACKUP_KEY')

export function warnIfUnencrypted(terminal: Terminal, options: BackupKeyOptions): void {
  if (keyFileOf(options) !== null) return
  terminal.note(
    'warning: without --backup-key, whoever has access to the backups can read them, and edit them unnoticed\n',
  )
}

export const atOption = () =>
  new Option('--at <time>', 'a time with its zone, or a version (default: the newest)').argParser(parsePointInTime)

/** Parses the value of --at, which is either a time or a version. */
function parsePointInTime(text: string): Date | number {
  if (/^\d{14,16}$/.test(text) && Number.isSafeInteger(Number(text))) return Number(text)
  // Date would silently turn February 30 into a day in March.
  const isRealDate = new Date(text.slice(0, 10)).toJSON()?.startsWith(text.slice(0, 10))
  if (ISO_TIME_WITH_ZONE.test(text) && isRealDate && Date.parse(text) >= 0) return new Date(text)
  throw new InvalidArgumentError('Expected a time such as 2027-01-31T12:00:00Z, or a version.')
}

import { Argument } from 'commander'
import { formatMebibytes } from '../../src/common/base/placement.js'

export const locationArgument = () => new Argument('<location>', 'a folder, or s3://BUCKET/PREFIX')

export function sizeText(bytes: number): string {
  return bytes < 10 * 2 ** 20 ? `${Math.ceil(bytes / 2 ** 10)} KiB` : formatMebibytes(bytes)
}

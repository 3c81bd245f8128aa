import { Help } from 'commander'

export const CONNECTION_OPTIONS = 'Connection options:'

/** Most commands have the same connection options, so their help starts with the options that differ. */
export const connectionOptionsLast: Help['groupItems'] = (...args) => {
  const groups = [...new Help().groupItems(...args)]
  return new Map(groups.sort(([a], [b]) => Number(a === CONNECTION_OPTIONS) - Number(b === CONNECTION_OPTIONS)))
}

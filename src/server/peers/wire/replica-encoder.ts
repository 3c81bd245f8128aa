import type { Bookkeeping } from '../../../store/kv/types.js'
import { writeDescriptor } from '../../../common/protocol/wire/descriptors.js'
import type { Writer } from '../../../common/protocol/wire/writer.js'
import type { FoundRecords, PlacementMessage, ReplicaMessage, SnapshotOfferMessage } from '../../../store/replicas/ports.js'
import { writeEntry } from './entries.js'
import { writeHeld, writeSnapshotPlace } from './held.js'
import { REMOVED } from './moves.js'
import {
  ABOUT,
  ADVANCE,
  BOOKKEEPING,
  DIGEST,
  FETCH_ENTRY,
  FETCH_RECORDS,
  FETCHED_ENTRY,
  FETCHED_RECORDS,
  LINEAGE_PIECE,
  MESSAGE,
  PLACE,
  SNAPSHOT_CHUNK,
  SNAPSHOT_OFFER,
  SNAPSHOT_PULL,
  SNAPSHOT_REFUSED,
  SPLIT_PLACE,
  VACANT,
} from './peer-tags.js'

/** Writes a message between replicas, without its envelope. */
export function writeReplicaKind(writer: Writer, message: ReplicaMessage): void {
  switch (message.type) {
    case 'advance':
      writer.open(MESSAGE.advance)
      writer.fixed(ADVANCE.version, message.version)
      break
    case 'fetchEntry':
      writer.open(MESSAGE.fetchEntry)
      writer.uint(FETCH_ENTRY.index, message.index)
      writer.uint(FETCH_ENTRY.term, message.term)
      break
    case 'fetchedEntry':
      writer.open(MESSAGE.fetchedEntry, message.entry === null ? 0 : message.entry.payload.length + 64)
      writer.uint(FETCHED_ENTRY.index, message.index)
      if (message.entry !== null) writeEntry(writer, FETCHED_ENTRY.entry, message.entry)
      break
    case 'fetchRecords':
      writer.open(MESSAGE.fetchRecords)
      writer.uint(FETCH_RECORDS.id, message.id)
      if (message.journal !== null) writer.uint(FETCH_RECORDS.journal, message.journal)
      writeSnapshotPlace(writer, FETCH_RECORDS.after, message.after)
      if (message.end !== null) writer.latin1(FETCH_RECORDS.end, message.end)
      writer.fixed(FETCH_RECORDS.upTo, message.upTo)
      break
    case 'fetchedRecords':
      writer.open(MESSAGE.fetchedRecords, (message.found?.bytes.length ?? 0) + 32)
      writer.uint(FETCHED_RECORDS.id, message.id)
      if (message.found !== null) writeFound(writer, message.found)
      break
    case 'digest':
      writer.open(MESSAGE.digest)
      writer.uint(DIGEST.index, message.index)
      writer.uint(DIGEST.digest, message.digest)
      break
    case 'snapshotOffer':
      writeOffer(writer, message)
      break
    case 'snapshotPull':
      writer.open(MESSAGE.snapshotPull)
      writer.uint(SNAPSHOT_PULL.id, message.id)
      writer.uint(SNAPSHOT_PULL.sequence, message.sequence)
      if (message.held !== null) writeHeld(writer, SNAPSHOT_PULL.held, message.held)
      writer.flag(SNAPSHOT_PULL.hasCallers, message.hasCallers)
      break
    case 'snapshotChunk':
      writer.open(MESSAGE.snapshotChunk, message.bytes.length + 32)
      writer.uint(SNAPSHOT_CHUNK.id, message.id)
      writer.uint(SNAPSHOT_CHUNK.sequence, message.sequence)
      writer.flag(SNAPSHOT_CHUNK.last, message.last)
      writer.bytes(SNAPSHOT_CHUNK.data, message.bytes)
      writeHeld(writer, SNAPSHOT_CHUNK.held, message.held)
      writeHeld(writer, SNAPSHOT_CHUNK.since, message.since)
      writer.uint(SNAPSHOT_CHUNK.cost, message.cost)
      break
    case 'snapshotRefused':
      writer.open(MESSAGE.snapshotRefused)
      writer.uint(SNAPSHOT_REFUSED.id, message.id)
      writer.utf8(SNAPSHOT_REFUSED.reason, message.reason)
      break
  }
  writer.close()
}

function writeFound(writer: Writer, { floor, next, bytes }: FoundRecords): void {
  writer.fixed(FETCHED_RECORDS.floor, floor)
  if (next !== null) writeSnapshotPlace(writer, FETCHED_RECORDS.next, next)
  writer.bytes(FETCHED_RECORDS.data, bytes)
}

function writeOffer(writer: Writer, offer: SnapshotOfferMessage): void {
  writer.open(MESSAGE.snapshotOffer)
  writer.uint(SNAPSHOT_OFFER.id, offer.id)
  writer.uint(SNAPSHOT_OFFER.index, offer.index)
  writer.uint(SNAPSHOT_OFFER.entryTerm, offer.entryTerm)
  writer.fixed(SNAPSHOT_OFFER.timestamp, offer.timestamp)
  writeBookkeeping(writer, SNAPSHOT_OFFER.bookkeeping, offer.bookkeeping)
  writer.uint(SNAPSHOT_OFFER.urgency, offer.urgency)
}

function writeBookkeeping(writer: Writer, tag: number, bookkeeping: Bookkeeping): void {
  writer.open(tag)
  writeDescriptor(writer, BOOKKEEPING.descriptor, bookkeeping.descriptor)
  writer.fixed(BOOKKEEPING.clock, bookkeeping.clock)
  writer.fixed(BOOKKEEPING.sessionFloor, bookkeeping.sessionFloor)
  writer.fixed(BOOKKEEPING.collectionFloor, bookkeeping.collectionFloor)
  writer.uint(BOOKKEEPING.rangeVersion, bookkeeping.rangeVersion)
  for (let piece = bookkeeping.lineage; piece !== null; piece = piece.before) {
    writer.open(BOOKKEEPING.lineage)
    writer.uint(LINEAGE_PIECE.range, piece.range)
    writer.fixed(LINEAGE_PIECE.to, piece.to)
    writer.close()
  }
  writer.uint(BOOKKEEPING.digest, bookkeeping.digest)
  for (const { index, term } of bookkeeping.splits) {
    writer.open(BOOKKEEPING.splits)
    writer.uint(SPLIT_PLACE.index, index)
    writer.uint(SPLIT_PLACE.term, term)
    writer.close()
  }
  writer.close()
}

/** Writes a message about a replica, including its range. */
export function writePlacement(writer: Writer, message: PlacementMessage): void {
  if (message.type !== 'place') writer.uint(MESSAGE.range, message.range)
  switch (message.type) {
    case 'removed':
      return REMOVED.write(writer, MESSAGE.removed, message)
    case 'absent':
      writer.open(MESSAGE.absent)
      writer.uint(ABOUT.replica, message.replica)
      break
    case 'place':
      writer.open(MESSAGE.place)
      writer.uint(PLACE.replica, message.replica)
      writeDescriptor(writer, PLACE.descriptor, message.descriptor)
      if (message.nonce !== null) writer.optionalUint(PLACE.nonce, message.nonce)
      break
    case 'vacant':
      writer.open(MESSAGE.vacant)
      writer.uint(VACANT.replica, message.replica)
      writer.uint(VACANT.nonce, message.nonce)
      break
  }
  writer.close()
}

/**
 * A shallow copy of a message, with `fields` set in it. For what runs with every call, in place of a literal that begins with a spread:
 * the engine gives that a slow shape, and a new one each time where a field is added. Whatever reads it later, the encoder first, pays for
 * that, and so does the collector.
 */
export function copyOf<T extends object, Fields extends object = object>(
  message: T,
  fields?: Fields,
): T & Fields {
  return Object.assign({}, message, fields);
}

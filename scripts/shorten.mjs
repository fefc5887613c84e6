// The generated messages are the largest file of an installation, and every process parses them at its start. Most of it is the
// same few names, again and again.

/** Parameters and variables of the generator's functions. It has no name of one capital letter itself. */
const LOCALS = {
  message: "M",
  object: "O",
  options: "P",
  writer: "W",
  reader: "R",
  properties: "Q",
  wireType: "T",
  length: "L",
  value: "V",
  _depth: "D",
  _target: "G",
  _end: "E",
  $undefined: "U",
  $Object: "B",
  $util: "$u",
  $Array: "$A",
  $BigInt: "$B",
  $Error: "$E",
  $Number: "$N",
  $Reader: "$R",
  $String: "$S",
  $TypeError: "$T",
  $Writer: "$W",
};

/** A string, a path to a message, the test for an own property, a word that is no property, or a needless space. */
const TOKEN =
  /"(?:[^"\\\n]|\\.)*"|\$root\.holdfast\.v1\.(?=[A-Z])|\$Object\.hasOwnProperty(?=\.call)|(?<![\w$.])[\w$]+(?![\w$:])| (?:[!=]==?|[=<>?:]|&&|\|\|) |[,;] | (?=[({])/g;

/** The same program in fewer bytes, line for line. Messages, fields and the texts of errors keep their names. */
export function shorten(code) {
  const short = code.replace(TOKEN, (token) => {
    if (token.startsWith("$root.")) return "v1.";
    if (token.startsWith("$Object.")) return "H";
    if (token.startsWith('"')) return token;
    return Object.hasOwn(LOCALS, token) ? LOCALS[token] : token.trim();
  });
  return `const H=Object.hasOwnProperty;${short}`;
}

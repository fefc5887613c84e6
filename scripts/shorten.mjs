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

/** The statements with which `toObject` converts an unsigned 64-bit field, and those that give it its default. */
const LONG_STATEMENTS = {
  longValue:
    /if\(typeof \$B!=="undefined"&&P\.longs===\$B\)\nO\.(\w+)=typeof M\.\1==="number".*,true\)\.toBigInt\(\);\nelse if.*\n.*\nelse\n.*/g,
  longDefault: /if\(\$u\.Long\)\{\nlet long=new \$u\.Long\(0,0,true\);\nO\.(\w+)=.*\n\} else\n.*/g,
};

/** Such statements differ only in the name of the field, so the first of them becomes a function that all call. */
function withStatementsShared(code) {
  const functions = new Map();
  let shared = code;
  for (const [name, pattern] of Object.entries(LONG_STATEMENTS))
    shared = shared.replace(pattern, (text, field) => {
      const body = text.replace(new RegExp(`\\b([MO])\\.${field}\\b`, "g"), "$1[key]");
      if (!functions.has(name)) functions.set(name, body);
      return functions.get(name) === body ? `${name}(O,M,"${field}",P);` : text;
    });
  return shared + [...functions].map(([name, body]) => `\nfunction ${name}(O,M,key,P){\n${body}\n}`).join("");
}

/** Every codec throws these. */
const ERRORS = { tooDeep: '$E("max depth exceeded")', outOfRange: '$RangeError("index out of range")' };

function withErrorsShared(code) {
  let shared = code;
  for (const [name, error] of Object.entries(ERRORS))
    shared = `${shared.replaceAll(`throw ${error};`, `throw ${name}();`)}\nfunction ${name}(){return ${error};}`;
  return shared;
}

/** The same program in fewer bytes. Messages, fields and the texts of errors keep their names. */
export function shorten(code) {
  const short = code.replace(TOKEN, (token) => {
    if (token.startsWith("$root.")) return "v1.";
    if (token.startsWith("$Object.")) return "H";
    if (token.startsWith('"')) return token;
    return Object.hasOwn(LOCALS, token) ? LOCALS[token] : token.trim();
  });
  return `const H=Object.hasOwnProperty;${withErrorsShared(withStatementsShared(short))}`;
}

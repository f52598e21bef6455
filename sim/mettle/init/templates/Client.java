// A client for Mettle. It reads one request per line, and prints one answer with the same id.
//
// Replace `connect` and `perform` with calls of your own library, with its retries turned off.
// Log only to standard error. The requests, each with its argument and its result:
//
//   REQUESTS

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.net.InetSocketAddress;
import java.net.Socket;

public class Client {
    // Mettle gives up on a request after 2 s.
    static final int TIMEOUT_MILLISECONDS = 1500;

    static Socket server = new Socket();
    static BufferedReader replies;

    static void connect(String node) throws IOException {
        server.close();
        server = new Socket();
        server.connect(new InetSocketAddress(node, 7000), TIMEOUT_MILLISECONDS);
        server.setSoTimeout(TIMEOUT_MILLISECONDS);
        replies = new BufferedReader(new InputStreamReader(server.getInputStream()));
    }

    /** Takes the argument and returns the result as JSON. */
    static String perform(String verb, String argument) throws IOException {
        server.getOutputStream().write((verb + " " + argument + "\n").getBytes());
        StringBuilder reply = new StringBuilder();
        for (int next = replies.read(); next != '\n'; next = replies.read()) {
            if (next < 0) {
                throw new IOException("the server has closed the connection");
            }
            reply.append((char) next);
        }
        return reply.toString();
    }

    /** Returns the rest of the answer, after its id. */
    static String answer(String verb, String argument) throws IOException {
        try {
            if (verb.equals("connect")) {
                connect(argument.split("\"")[1]);
                return "\"ok\":null";
            }
            // "fail" means that the operation certainly had no effect.
            return server.isClosed() ? "\"fail\":\"not connected\"" : "\"ok\":" + perform(verb, argument);
        } catch (IOException error) {
            server.close();
            return "\"unknown\":\"" + error.toString().replaceAll("[\"\\\\\\s]", " ") + "\"";
        }
    }

    public static void main(String[] arguments) throws IOException {
        BufferedReader requests = new BufferedReader(new InputStreamReader(System.in));
        for (String line = requests.readLine(); line != null; line = requests.readLine()) {
            // A request is {"id":7,"verb":argument}.
            String[] parts = line.substring(0, line.length() - 1).split(",\"|\":", 4);
            System.out.println("{\"id\":" + parts[1] + "," + answer(parts[2], parts[3]) + "}");
        }
    }
}

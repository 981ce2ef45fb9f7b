// The AWS SDK for Java with its default settings.  soak_applications.py says what each of the SDK programs does.
import java.net.URL;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import software.amazon.awssdk.core.sync.RequestBody;
import software.amazon.awssdk.services.s3.S3AsyncClient;
import software.amazon.awssdk.services.s3.S3Client;
import software.amazon.awssdk.services.s3.model.ChecksumMode;
import software.amazon.awssdk.services.s3.model.NoSuchKeyException;
import software.amazon.awssdk.services.s3.model.ObjectIdentifier;
import software.amazon.awssdk.services.s3.model.S3Object;
import software.amazon.awssdk.services.s3.presigner.S3Presigner;

public class Sdk {
    static final String BUCKET = "photos";

    static void require(boolean holds, String what) {
        if (!holds)
            throw new AssertionError(what);
    }

    static void download(S3Client s3, Iterable<S3Object> objects) throws Exception {
        for (var object : objects) {
            Path file = Path.of("copy", object.key());
            Files.createDirectories(file.getParent());
            if (!object.key().endsWith("/"))
                s3.getObject(b -> b.bucket(BUCKET).key(object.key()).checksumMode(ChecksumMode.ENABLED), file);
        }
    }

    public static void main(String[] arguments) throws Exception {
        Path photos = Path.of("photos");
        try (S3Client s3 = S3Client.create(); S3AsyncClient parts = S3AsyncClient.builder().multipartEnabled(true).build();
             S3Presigner presigner = S3Presigner.create()) {
            if (Arrays.asList(arguments).contains("download")) {
                download(s3, s3.listObjectsV2Paginator(b -> b.bucket(BUCKET)).contents());
                return;
            }
            for (Path file : Files.walk(photos).filter(Files::isRegularFile).toList())
                s3.putObject(b -> b.bucket(BUCKET).key(photos.relativize(file).toString()), RequestBody.fromFile(file));
            parts.putObject(b -> b.bucket(BUCKET).key("moved"), photos.resolve("large")).join();
            parts.copyObject(b -> b.sourceBucket(BUCKET).sourceKey("moved").destinationBucket(BUCKET).destinationKey("large")).join();
            s3.deleteObject(b -> b.bucket(BUCKET).key("moved"));
            try {
                s3.headObject(b -> b.bucket(BUCKET).key("moved"));
                require(false, "a deleted object exists");
            } catch (NoSuchKeyException expected) {
            }
            require(s3.getObjectAsBytes(b -> b.bucket(BUCKET).key("a.jpg").range("bytes=2-")).asUtf8String().equals("jpg"), "a range");
            URL link = presigner.presignGetObject(p -> p.signatureDuration(Duration.ofHours(1))
                                                        .getObjectRequest(b -> b.bucket(BUCKET).key("a+b=c&d"))).url();
            require(Arrays.equals(link.openStream().readAllBytes(), "a+b=c&d".getBytes()), "a presigned link");

            for (var page : s3.listObjectsV2Paginator(b -> b.bucket(BUCKET))) {
                download(s3, page.contents());
                List<ObjectIdentifier> keys = page.contents().stream().map(x -> ObjectIdentifier.builder().key(x.key()).build()).toList();
                s3.deleteObjects(b -> b.bucket(BUCKET).delete(d -> d.objects(keys)));
            }
            s3.deleteBucket(b -> b.bucket(BUCKET));
            s3.createBucket(b -> b.bucket(BUCKET));
        }
    }
}
